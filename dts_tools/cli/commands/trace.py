"""`dts trace`: shows what happened to a task in all processes."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import IO, TYPE_CHECKING

import click

from common.domain.errors import Unavailable
from common.domain.text import as_utf8
from dts_tools.cli.errors import NotFound
from dts_tools.cli.options import RUN, json_option, tasks_option
from dts_tools.cli.run_names import takes_runs
from dts_tools.output.console import print_json, print_note

if TYPE_CHECKING:
    from dts_tools.cli.task_trace import LogSource, TraceEvent


@click.command(short_help="Show one task's way through all processes, by history and logs.")
@click.argument("task_id", metavar="ID", type=RUN)
@click.option(
    "--log",
    "paths",
    metavar="FILE",
    type=click.Path(exists=True, dir_okay=False, allow_dash=True),
    multiple=True,
    help="Read this log instead of those of `dts up` (repeatable); - is standard input.",
)
@json_option
@tasks_option
@takes_runs("task_id")
@click.pass_context
def trace(ctx: click.Context, task_id: str, paths: Sequence[str], as_json: bool, redis_url: str | None) -> None:
    """Show what happened to a task in all processes: its stored history and all log lines with its id, sorted by time.

    On a wide terminal each process has its own column. Otherwise, and in a pipe, each event has a line: time, process,
    level, attempt, event, details.

    Logs can be in either format, text or JSON. Text logs don't name the process, so the file's name is used. The order
    of events from different machines depends on how exact their clocks are.

    \b
    Examples:
      dts trace 01JC5W3N8Q0000000000000000
      dts trace nightly-backup --log manager-1.log --log agent-7.log
      journalctl -o cat -u 'dts-*' | dts trace nightly-backup --log -

    \b
    Exit codes: 0 shown · 2 a log can't be read · 3 the task was not found · 5 no server, and no log has the task
    """
    from dts_tools.cli.task_trace import sort_events, source_for
    from dts_tools.cli.views.trace import document_of, show

    sources = [source_for(path) for path in paths] if paths else _logs_here()
    logged = [event for source in sources for event in _events_in(source, task_id)]
    trail = sort_events([*_history(ctx, redis_url, task_id, logged), *logged])
    if not trail:
        logs = f"none of {len(sources)} logs mentions it" if sources else "no logs were read"
        raise NotFound(f"there is no task {task_id}, and {logs}. `dts list` shows the existing ones")
    if as_json:
        print_json(document_of(task_id, trail, [source.path for source in sources]))
        return
    show(trail)
    _note_missing(sources, logged)


def _history(
    ctx: click.Context, redis_url: str | None, task_id: str, logged: Sequence["TraceEvent"]
) -> list["TraceEvent"]:
    """Return the stored history, or nothing if the store is away and logs exist. Raises Unavailable without both."""
    from dts_tools.cli.connection import open_connection
    from dts_tools.cli.task_trace import history_events

    try:
        with open_connection(ctx, redis_url) as place:
            return list(history_events(place.tasks.history(task_id)))
    except Unavailable as error:
        if not logged:
            raise
        print_note(f"Only log lines are shown, because the task's history can't be read: {error}")
        return []


def _logs_here() -> list["LogSource"]:
    """Return the logs of the processes that `dts up` runs here; empty if nothing runs."""
    from common.process.settings import Settings
    from dts_tools.cli.task_trace import LogSource
    from dts_tools.lab.errors import LabError
    from dts_tools.lab.home import Home
    from dts_tools.lab.servers.kinds import SERVERS

    home = Home(Settings.load().home)
    try:
        members = home.read().members
    except LabError:
        return []
    logs = [LogSource(str(home.log(one.name)), one.name, one.role) for one in members if one.role not in SERVERS]
    return [source for source in logs if Path(source.path).exists()]


def _events_in(source: "LogSource", task_id: str) -> Iterator["TraceEvent"]:
    from dts_tools.cli.task_trace import log_events

    with _opened(source.path) as file:
        yield from log_events(source, as_utf8(file), task_id)


def _opened(path: str) -> IO[bytes]:
    return click.open_file(path, "rb") if path == "-" else Path(path).open("rb")


def _note_missing(sources: Sequence["LogSource"], logged: Sequence["TraceEvent"]) -> None:
    if not sources:
        print_note("No logs were read, because nothing started by `dts up` runs here. Give logs with --log FILE.")
    elif not logged:
        print_note(f"None of {len(sources)} logs mentions it; were they written at the level info?")
