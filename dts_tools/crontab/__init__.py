"""Converts crontabs to schedules, for `dts schedule import`."""
