"""The ways in which a person runs a job again: a retry, a backfill, and a new run from a step."""
