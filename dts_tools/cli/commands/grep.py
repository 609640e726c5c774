"""`dts list --grep`: lists the tasks that have a text in their output."""

from collections.abc import Sequence
from typing import Any

import click

from common.domain.query import Query
from dts_client.api import search_page
from dts_tools.cli.api_task import ApiTask
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.views.console import (
    STATUS_STYLES,
    on_terminal,
    one_line,
    print_json,
    print_note,
    print_table,
    terminal,
)
from dts_tools.cli.views.task import ROW, task_row

Document = dict[str, Any]


def list_matches(place: TaskConnection, text: str, query: Query, options: Document) -> None:
    """Print one page of matches. `options` are those of `dts list`."""
    page = _search(place, text, query, options["limit"], options["cursor"])
    if options["as_json"]:
        print_json(page)
        return
    matches, now = page["matches"], place.clock.time()
    if on_terminal():
        _draw(matches)
    else:
        rows = ([*task_row(ApiTask.of(one["task"]), now), one["line"]] for one in matches)
        print_table((*ROW, "line"), rows)
    if page["timedOut"]:
        print_note(f"The search is not finished. Continue it with --cursor {page['nextCursor']}")
    elif page["nextCursor"]:
        print_note(f"There may be more: --cursor {page['nextCursor']}")
    elif not matches and on_terminal():
        print_note("No task has this text. Only the first 512 bytes and the last 2 KiB of each log are searched.")


def _search(place: TaskConnection, text: str, query: Query, limit: int, cursor: str) -> Document:
    """Return `limit` matches, or fewer if there are no more or the server's time for a request is over."""
    page = _request(place, text, query, limit, cursor)
    while page["nextCursor"] and not page["timedOut"] and len(page["matches"]) < limit:
        more = _request(place, text, query, limit - len(page["matches"]), page["nextCursor"])
        page = more | {"matches": page["matches"] + more["matches"]}
    return page


def _request(place: TaskConnection, text: str, query: Query, limit: int, cursor: str) -> Document:
    if place.api:
        return search_page(place.api, text, query, limit, cursor)
    # An operation of a plug-in, whose types this package can't import.
    search = getattr(place.tasks, "search_output", None)
    if search is None:
        raise click.UsageError("--grep needs the plug-in log_search; install dts again.")
    return dict(search(text, query, limit, cursor).document())


def _draw(matches: Sequence[Document]) -> None:
    from rich.text import Text

    screen = terminal()
    for one in matches:
        task, line = one["task"], one["line"]
        about = f"  {task['createdAt'][:19].replace('T', ' ')} UTC"
        about += f"  attempt {one['attempt']}" if task["attempt"] > 1 else ""
        status = (task["status"], STATUS_STYLES.get(task["status"], ""))
        screen.print(Text.assemble(task["taskId"], "  ", status, "  ", one_line(task["name"]), (about, "dim")))
        parts = line[: one["start"]], line[one["start"] : one["end"]], line[one["end"] :]
        before, found, after = (one_line(part.replace("\t", " ")) for part in parts)
        screen.print(Text.assemble("    ", before, (found, "bold reverse"), after), soft_wrap=True)
