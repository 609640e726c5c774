"""Schedules start a task or workflow at certain times. Begin with schedule.py and decision.py."""
