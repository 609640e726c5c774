"""Calendars of working days, which schedules can follow."""
