"""A user for each task: which accounts an agent may use, and how their tasks run."""
