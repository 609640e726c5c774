"""Schedules and workflow tasks that name a job, and the schedule that a job has itself."""
