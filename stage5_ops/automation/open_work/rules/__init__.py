"""Which piece of work a run does. Python decides that here, and the store only compares the ids."""
