"""Helpers for text, JSON, YAML and times. They don't depend on tasks."""
