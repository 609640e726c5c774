"""The fence, the lease and the spool. They prevent overlapping attempts of a task, and the loss of results."""
