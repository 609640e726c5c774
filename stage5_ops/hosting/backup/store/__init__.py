"""Reads and writes all keys of a Redis for backups, whatever kind of record they are."""
