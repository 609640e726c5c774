"""Finds what a valid definition says, but would not do. checks.py has the list of all checks. Internal."""
