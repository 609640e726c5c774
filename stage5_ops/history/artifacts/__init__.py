"""Artifacts: the files that a task puts into $TASK_ARTIFACTS."""
