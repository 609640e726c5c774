"""Giving and lending machines to projects (docs/projects.md)."""
