"""The stored pauses, and their texts. Jobs and repairs read them, so this folder imports neither."""
