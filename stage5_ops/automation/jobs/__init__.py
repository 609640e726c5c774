"""Jobs: tasks and workflows with a name, parameters and revisions."""
