"""A cluster: several servers that replicate their own store, so that any one machine may fail."""
