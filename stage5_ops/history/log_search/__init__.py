"""Search in the output of tasks."""
