"""The ways in which a person runs a job again: a retry, a backfill, and a new run from a step.

jobs/repeats.py says what each of them would do twice.
"""
