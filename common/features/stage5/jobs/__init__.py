"""What a run records about its job, its parameters and its approval."""
