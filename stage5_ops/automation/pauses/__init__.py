"""Pauses of jobs: who has stopped which jobs, why, and until when (docs/pause.md)."""
