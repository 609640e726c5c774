"""The migrations of the store, one in each file. ../catalog.py has their order."""
