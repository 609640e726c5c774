"""Keyword arguments that have another name."""

RENAMED_ARGUMENTS = {}
"""The module -> the function or method -> the old keyword -> the new one."""
