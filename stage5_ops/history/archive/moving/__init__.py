"""Moves ended tasks from Redis to the archive, and back for a retry. `archiver.Archiver` is the service."""
