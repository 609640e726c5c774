"""The machines that run tasks: how they join, how the server talks to them, and what they add to a task."""
