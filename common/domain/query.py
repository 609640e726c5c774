"""Which tasks somebody asks for in a list."""

from dts_client.query import Query

__all__ = ["Query", "function_of", "has_field_filters", "names_function"]


def has_field_filters(query: Query) -> bool:
    """Return whether a query asks for more than statuses and times."""
    return bool(query.types or query.name or query.agents or query.tags or query.search or query.jobs)


def names_function(query: Query) -> bool:
    """Return whether `name` also selects calls by their function. Only a name like "app:greet" or "app:" does."""
    return ":" in query.name[1:]


def function_of(task_type: str, content: object) -> str:
    """Return the function by which a task is found, or ''. Django's tasks all call dts_client, and have own names."""
    return content if task_type == "CALL" and isinstance(content, str) and not content.startswith("dts_client.") else ""
