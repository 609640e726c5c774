"""Finds and reads runs, in Redis and in the archive."""
