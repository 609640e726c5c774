"""task-api: the REST API. It has no store, but calls a task-manager. The four required routes are in tasks.py."""
