"""The values that tasks return, and those that commands get as files (docs/values.md)."""
