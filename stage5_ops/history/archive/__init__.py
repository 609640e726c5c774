"""The archive: ended tasks in SQL, and their output in an object store."""
