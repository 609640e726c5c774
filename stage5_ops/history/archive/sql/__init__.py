"""The archive's rows, in SQLite or PostgreSQL. `database.ArchiveDatabase` is the entry point."""
