"""The one check that keeps runners to their jobs, and teams to their projects."""
