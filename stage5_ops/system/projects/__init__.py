"""The operations, routes, commands and pages that manage projects (docs/projects.md)."""
