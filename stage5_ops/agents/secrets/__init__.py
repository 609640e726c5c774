"""The agent's side of secrets: variables and files for a task, and masking of its output."""
