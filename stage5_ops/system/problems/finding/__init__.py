"""Finds the problems of a system. finder.py runs the checks in the other files."""
