"""The ways in which a person runs a job again: a retry, and a new run from a step."""
