"""Pauses of jobs and schedules: who has stopped which, why, and until when (docs/days.md)."""
