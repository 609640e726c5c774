"""Runs CALL tasks that have `reuse` in workers: long-lived processes that run one call after another.

Start with runner.py. The program of a worker is warm/worker.py, beside the other code that runs in the task's Python.
An agent loads this package for the first such task.
"""
