"""Finds the days that got no run, and records them as open work (docs/repair.md)."""
