"""Converts a store of an earlier format, at the first start of a newer release and after a restore.

`catalog.py` lists the migrations, and `store/` has one file for each.
"""
