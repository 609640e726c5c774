"""Secrets: stored encrypted, given to a task when it starts, and masked in its output."""
