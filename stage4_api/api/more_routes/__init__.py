"""The routes beyond the four required ones, which are in ../tasks.py."""
