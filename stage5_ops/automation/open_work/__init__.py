"""Open work: what schedules have asked for, and no run has done yet (docs/days.md)."""
