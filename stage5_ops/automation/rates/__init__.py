"""Rates by key: the leader wakes the tasks that wait for one."""
