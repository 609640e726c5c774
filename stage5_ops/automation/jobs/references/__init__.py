"""Schedules and workflow tasks that name a job."""
