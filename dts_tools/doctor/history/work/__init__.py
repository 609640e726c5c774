"""Compares the records of work with the runs that have done it: I52, and I54 to I60."""
