"""Format 9: one record for each piece of work. Only this folder and its scripts know how 0.25.0 stored open work.

`migration.py` has the order of the steps.
"""
