"""Tasks and runs with `lateAfter`, which are reported if they have not ended in time."""
