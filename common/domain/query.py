"""Which tasks somebody asks for in a list."""

from dts_client.query import Query

__all__ = ["Query", "has_field_filters"]


def has_field_filters(query: Query) -> bool:
    """Return whether a query asks for more than statuses and times."""
    return bool(query.types or query.name or query.agents or query.tags or query.search or query.jobs)
