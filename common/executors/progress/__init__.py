"""Gives each attempt the file $TASK_PROGRESS, and reads what the task writes to it."""
