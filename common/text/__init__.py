"""Helpers for text, JSON, YAML and times. They know nothing about tasks."""
