"""`dts list --grep`: lists the tasks that have a text in their output."""

from collections.abc import Callable, Sequence
from typing import cast

from common.clock import Clock
from common.domain.query import Query
from common.features.queries.answers import MatchDocument, SearchPage
from dts_client.api import search_page
from dts_client.json_types import Document
from dts_client.search import unreadable_message
from dts_tools.cli.api_task import ApiTask
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.status_filter import has_status
from dts_tools.cli.views.task import ROW, task_row
from dts_tools.output.console import on_terminal, one_line, print_json, print_note, print_table, status_cell, terminal

SECONDS = 10.0
"""For how long the command continues a search by itself."""


def list_matches(place: TaskConnection, text: str, query: Query, options: Document) -> bool:
    """Print one page of matches. `options` are those of `dts list`. Returns whether all its logs could be read."""

    def request(limit: int, cursor: str) -> SearchPage:
        page = _request(place, text, query, limit, cursor, quick=options["quick"])
        matches = [match for match in page["matches"] if has_status(match["task"], options["statuses"])]
        return {**page, "matches": matches}

    page = _search(request, place.clock, options["limit"], options["cursor"])
    if options["as_json"]:
        print_json(page)
    elif on_terminal():
        _draw(page["matches"])
    else:
        now = place.clock.time()
        rows = ([*task_row(ApiTask.of(one["task"]), now), one["line"]] for one in page["matches"])
        print_table((*ROW, "line"), rows)
    for note in _notes(page, quick=options["quick"], as_json=options["as_json"]):
        print_note(note)
    return not page["unreadable"]


def _notes(page: SearchPage, *, quick: bool, as_json: bool) -> list[str]:
    """Return the reasons why matches may be missing, or that there are no matches."""
    notes = [unreadable_message(page["unreadable"])] if page["unreadable"] else []
    if quick:
        notes.append("Matches may be missing: --quick searches the first 512 bytes and last 2 KiB of archived logs.")
    if page["timedOut"]:
        notes.append(f"The search is not finished. Continue it with --cursor {page['nextCursor']}")
        notes.append(f"{'--since or --job' if quick else '--since, --job or --quick'} make it faster.")
    elif page["nextCursor"] and not as_json:
        notes.append(f"There may be more: --cursor {page['nextCursor']}")
    if not (notes or page["matches"] or as_json) and on_terminal():
        return ["The text was not found."]
    return notes


def _search(request: Callable[[int, str], SearchPage], clock: Clock, limit: int, cursor: str) -> SearchPage:
    """Return `limit` matches, or fewer if there are no more or the time is over."""
    matches, unreadable, deadline = dict[str, MatchDocument](), set[str](), clock.monotonic() + SECONDS
    while True:
        page = request(limit - len(matches), cursor)
        # A task that was running can be on a later page again, once it has ended.
        matches |= {match["task"]["taskId"]: match for match in page["matches"]}
        unreadable.update(page.get("unreadable", ()))
        cursor = page["nextCursor"] or ""
        if not cursor or len(matches) >= limit or (page["timedOut"] and clock.monotonic() >= deadline):
            return page | {"matches": list(matches.values()), "unreadable": sorted(unreadable - matches.keys())}


def _request(
    connection: TaskConnection, text: str, query: Query, limit: int, cursor: str, *, quick: bool
) -> SearchPage:
    return cast(SearchPage, search_page(connection.http, text, query, limit, cursor, quick=quick))


def _draw(matches: Sequence[MatchDocument]) -> None:
    from rich.text import Text

    screen = terminal()
    for one in matches:
        task, line = one["task"], one["line"]
        about = f"  {task['createdAt'][:19].replace('T', ' ')} UTC"
        about += f"  attempt {one['attempt']}" if task["attempt"] > 1 else ""
        cell = status_cell(task["status"], task.get("warnings"))
        status = (cell.text, cell.style)
        screen.print(
            Text.assemble(task["taskId"], "  ", status, "  ", one_line(task["name"]), (about, "dim")), soft_wrap=True
        )
        parts = line[: one["start"]], line[one["start"] : one["end"]], line[one["end"] :]
        before, found, after = (one_line(part.replace("\t", " ")) for part in parts)
        screen.print(Text.assemble("    ", before, (found, "bold reverse"), after), soft_wrap=True)
