"""What people ask about tasks and agents: lists, counts, output, and why a task waits."""
