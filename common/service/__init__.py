"""The operations on tasks, agents, schedules and workflows, for commands, task-managers and the API."""

from common.moved import names_of

# In version 0.1.0, this was the name of that module.
__getattr__ = names_of("common.process.service", folders=__path__)
