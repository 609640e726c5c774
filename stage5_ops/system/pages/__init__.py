"""The pages of the console for tasks, schedules, workflows, agents and the system, and its Flask blueprint."""
