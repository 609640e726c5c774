"""Checks the invariants I1 to I52: compares the store with the journals of tasks and the logs of clients."""
