"""What a task-manager does for the requests of joined agents."""
