"""How large a fleet of joined agents can be."""

MOST_AGENTS = 2000
"""How many agents one task-api serves, if it may open enough files."""
