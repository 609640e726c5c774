"""An agent downloads and caches the `files` of tasks, and gives each attempt a copy (docs/files.md)."""
