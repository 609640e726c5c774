"""Lets a stage in one process skip time.

leases     the leases in the store: those of live members outlast a jump
activity   the timers in the store, and the work that is under way
skipper    moves the clock from one timer to the next, and waits for the work in between
"""
