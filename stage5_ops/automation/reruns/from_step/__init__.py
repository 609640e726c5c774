"""Runs a job again from a step: a new run, whose other steps take their results from an earlier one.

jobs/flows/reuse.py copies those results.
"""
