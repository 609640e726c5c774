"""Runs of jobs that wait until a second person approves them."""
