"""The problems of stored jobs and schedules that can be found before they run."""
