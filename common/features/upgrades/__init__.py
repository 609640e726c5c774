"""Lets processes of different versions work together."""
