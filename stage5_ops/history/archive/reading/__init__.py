"""Reads that give the same answer from Redis and from the archive."""
