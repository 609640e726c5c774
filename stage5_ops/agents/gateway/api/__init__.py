"""How a task-api serves joined agents over HTTP."""
