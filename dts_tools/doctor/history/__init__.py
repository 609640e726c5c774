"""Checks the invariants I1 to I51: compares the store with the journals of tasks and the logs of clients."""
