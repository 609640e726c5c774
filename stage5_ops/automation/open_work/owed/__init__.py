"""Gives a record to the work that was due, and has no run."""
