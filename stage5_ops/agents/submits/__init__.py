"""Gives attempts with `submits` the way to their server."""
