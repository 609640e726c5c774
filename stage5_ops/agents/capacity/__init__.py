"""The limits of the container or service in which an agent runs, and those that it can give to tasks."""
