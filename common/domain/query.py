"""Query: the filters of a request that lists tasks."""

from dts_client.query import Query, given_fields

__all__ = ["Query", "function_of", "has_field_filters", "names_function"]

_ANSWERED_BY_INDEXES = frozenset({"statuses", "since", "until", "oldest_first"})


def has_field_filters(query: Query) -> bool:
    """Return whether a query asks for more than statuses and times."""
    return not _ANSWERED_BY_INDEXES.issuperset(given_fields(query))


def names_function(query: Query) -> bool:
    """Return whether `name` also selects calls by their function. Only a name like "app:greet" or "app:" does."""
    return ":" in query.name[1:]


def function_of(task_type: str, content: object) -> str:
    """Return the name of the function by which queries find a CALL task, or '' for other tasks."""
    if task_type != "CALL" or not isinstance(content, str):
        return ""
    if content.startswith("dts_client."):
        # Django's tasks all call the same function of dts_client. They are found by their own names.
        return ""
    return content
