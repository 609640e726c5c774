"""Reads and writes what Redis has for the archive. The archive itself is in sql/ and objects/."""
