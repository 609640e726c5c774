"""Workflows are tasks that need each other, and are submitted together. Begin with workflow.py."""
