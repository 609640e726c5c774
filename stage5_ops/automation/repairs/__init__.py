"""Repairs: retry open work in the order of its planned times, after showing what will run."""
