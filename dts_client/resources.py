"""The requests that are the same for all resources, like schedules and workflows."""

from collections.abc import Callable, Iterator, Sequence
from urllib.parse import quote

from dts_client.errors import Rejected
from dts_client.http import Document, Http, Misdirected, Refused
from dts_client.run_names import RunName

QueryString = Sequence[tuple[str, str]]


def item_path(collection: str, item_id: str) -> str:
    """Return the path of an item in a collection like "/api/v1/schedules"."""
    return f"{collection}/{quote(item_id, safe='')}"


def condition(field: str, value: str | None, argument: str) -> dict[str, str]:
    """Return a field that limits what a request changes, or no field for None.

    Raises Rejected, with the name of the `argument`, for an empty text: an unset variable must not widen a change.
    """
    if value is None:
        return {}
    if not value:
        raise Rejected(f"{argument} is empty. Nothing was changed; give a value, or leave it out")
    return {field: value}


def read_item(http: Http, collection: str, item_id: str, query: QueryString = ()) -> Document | None:
    """Return an item, or None if it does not exist."""
    try:
        return http.ask("GET", item_path(collection, item_id), query=query)
    except Refused as refused:
        if refused.code != "NOT_FOUND":
            raise
        return None


def run_id_for(http: Http, text: str) -> str:
    """Return the id for a name like `release#42`, and any other text as it is. Raises Refused if there is no run."""
    if not (name := RunName.parse(text)):
        return text
    found = http.ask("GET", name.api_path)
    return f"{found.get('workflowId') or found['taskId']}{name.step}"


def if_found(ask: Callable[[], Document], check_route: Callable[[], object]) -> Document | None:
    """Return the answer of `ask`, or None if that is 404. `check_route` raises if the route is missing (stage 4)."""
    try:
        return ask()
    except Refused as error:
        if error.status != 404 or isinstance(error, Misdirected):
            raise
    check_route()
    return None


def read_page(
    http: Http, collection: str, limit: int, cursor: str, query: QueryString = ()
) -> tuple[list[Document], str]:
    """Return up to `limit` items, and the next cursor ('' after the last page)."""
    page = http.ask("GET", collection, query=[*query, ("limit", str(limit)), *([("cursor", cursor)] if cursor else [])])
    # The list has the name of its collection.
    return list(page[collection.rpartition("/")[2]]), page["nextCursor"] or ""


def read_all(http: Http, collection: str, page_size: int, query: QueryString = ()) -> Iterator[Document]:
    """Yield all items. Further pages are read when needed."""
    cursor = ""
    while True:
        items, cursor = read_page(http, collection, page_size, cursor, query)
        yield from items
        if not cursor:
            return
