"""Pauses and resumes jobs, and opens the work that was left out. The records are in `pauses`. Internal."""
