"""Decides whether the pieces of a follower have their inputs, and notes when those change."""
