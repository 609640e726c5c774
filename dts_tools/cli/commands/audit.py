"""`dts audit`: shows who changed what, and who was refused."""

import re
import threading
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, cast

import click

from common.text.timestamps import from_datetime, to_seconds
from dts_tools.cli.options import json_option, tasks_option
from dts_tools.output.console import on_terminal, print_json, print_note

if TYPE_CHECKING:
    from common.features.audit.entry import AuditDocument, AuditQuery
    from dts_tools.cli.connection import TaskConnection

PAGE = 1000
LOOK_EVERY = 1.0
"""How often --follow looks for new entries, in seconds."""
UNITS = {"s": "seconds", "m": "minutes", "h": "hours", "d": "days", "w": "weeks"}


class MomentType(click.ParamType):  # type: ignore[type-arg]  # generic only since click 8.4
    """A time, or how long ago it was."""

    name = "TIME"

    def convert(self, value: object, param: click.Parameter | None, ctx: click.Context | None) -> str:
        ago = re.fullmatch(r"([0-9]{1,6}) ?([smhdw])", str(value).strip())
        try:
            if ago:
                moment = datetime.now(UTC) - timedelta(**{UNITS[ago[2]]: int(ago[1])})
            else:
                # Without a zone it is the time of this machine.
                moment = datetime.fromisoformat(str(value).strip().upper()).astimezone(UTC)
        except ValueError, OverflowError:
            self.fail(f"{value!r} is not a time; write 2d, 12h, 30m or 2026-11-07T03:00.", param, ctx)
        return from_datetime(moment)


MOMENT = MomentType()


def warn_of_reversed_period(since: str | None, until: str | None) -> None:
    """Say why a list is empty if its period ends before it begins."""
    if since and until and to_seconds(since) > to_seconds(until):
        print_note(f"warning: nothing can match, because --since ({since}) is later than --until ({until}); swap them.")


@click.command(short_help="Show who changed what.")
@click.option("--since", type=MOMENT, help="From this time on: 2d, 12h, 30m or 2026-11-07T03:00.")
@click.option("--until", type=MOMENT, help="Before this time.")
@click.option("--user", default="", metavar="NAME", help="By this token or user.")
@click.option("--verb", default="", metavar="VERB", help="This verb, like task.cancel, or all of a kind, like task.")
@click.option("--id", "about", default="", metavar="ID", help="About this task, workflow, schedule or agent.")
@click.option("-l", "--limit", type=click.IntRange(1), help="At most so many.  [default: 50, or all with --since]")
@click.option("-f", "--follow", is_flag=True, help="Then print new entries as they come, until Ctrl-C.")
@json_option
@tasks_option
@click.pass_context
def audit(
    ctx: click.Context,
    since: str | None,
    until: str | None,
    user: str,
    verb: str,
    about: str,
    limit: int | None,
    follow: bool,
    as_json: bool,
    redis_url: str | None,
) -> None:
    """Show the audit log: who submitted, cancelled or changed what, and whose requests were refused. Newest first.

    Through an API this needs a token with the role admin. In a pipe the columns are: time, user, address, verb, ids,
    what was refused, how often, request id. A terminal and --json also show the reason for a pause.

    \b
    Examples:
      dts audit --since 2d --verb agent
      dts audit --id nightly-2026-11-07
      dts audit --verb refused --json | jq -r '.entries[].address' | sort | uniq -c
      dts audit --follow --json >> audit.jsonl      one JSON object per line, oldest first

    \b
    Exit codes: 0 shown, even if there is none · 4 the token is not an admin's · 5 no server
    """
    from common.features.audit.entry import AuditQuery
    from dts_tools.cli.connection import open_tasks
    from dts_tools.cli.run_names import id_of
    from dts_tools.cli.views.audit import print_entries, print_entry

    if follow and until:
        raise click.UsageError("--follow and --until can't be combined.")
    warn_of_reversed_period(since, until)
    with open_tasks(ctx, redis_url) as connection:
        query = AuditQuery(since or "", until or "", user, verb, id_of(connection, about))
        found = list(_entries(connection, query, limit or (None if since else 50)))
        if follow:
            for entry in reversed(found):
                print_entry(entry, as_json=as_json)
            _follow(connection, query, found[0]["entryId"] if found else "", as_json=as_json)
    if as_json:
        print_json({"entries": found})
    elif found or not on_terminal():
        print_entries(found)
    else:
        print_note("No entries.")


def _entries(
    connection: TaskConnection, query: AuditQuery, limit: int | None, after: str = ""
) -> Iterator[AuditDocument]:
    """Yield entries, newest first, up to `limit` or down to the entry `after`."""
    cursor, left = "", limit
    while left is None or left > 0:
        page, cursor = connection.tasks.audit_page(query, min(PAGE, left or PAGE), cursor)
        for entry in page:
            if after and _sort_key(entry["entryId"]) <= _sort_key(after):
                return
            yield cast("AuditDocument", entry)
        left = None if left is None else left - len(page)
        if not cursor:
            return


def _follow(connection: TaskConnection, query: AuditQuery, last: str, *, as_json: bool) -> None:
    """Print new entries, oldest first, until the command is interrupted."""
    from dts_tools.cli.views.audit import print_entry

    while True:
        connection.clock.wait(threading.Event(), LOOK_EVERY)
        if last:
            seconds = _sort_key(last)[0] / 1000
            query = replace(query, since=datetime.fromtimestamp(seconds, UTC).isoformat(timespec="milliseconds"))
        news = list(_entries(connection, query, None, after=last))
        for entry in reversed(news):
            print_entry(entry, as_json=as_json)
            last = entry["entryId"]


def _sort_key(entry_id: str) -> tuple[int, int]:
    time, _, number = entry_id.partition("-")
    return int(time), int(number)
