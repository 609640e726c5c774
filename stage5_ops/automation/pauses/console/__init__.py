"""Pauses in the console."""
