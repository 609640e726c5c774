"""Searches in output: the stored part of each log, and its index."""
