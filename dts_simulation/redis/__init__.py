"""A Redis server in memory that runs the real scripts of the store, and its client."""
