"""Lets the agents of a large fleet send output in batches while nobody reads it."""
