"""`dts late`."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import click

from dts_tools.cli.options import json_option, tasks_option
from dts_tools.output.console import Cell, on_terminal, print_json, print_note, print_table

if TYPE_CHECKING:
    from dts_tools.cli.connection import TaskConnection

COLUMNS = ("kind", "id", "job", "due", "late since", "state")
CAUSES = {
    "no-scheduler": "no scheduler",
    "waiting": "waiting for the run before",
    "trouble": "the schedule has an error",
}


@click.command(short_help="List late runs.")
@click.option("-a", "--all", "ended", is_flag=True, help="Also those that have ended.")
@click.option("--job", default="", metavar="JOB", help="Only runs of this job; * stands for any text.")
@click.option("-l", "--limit", type=click.IntRange(1, 1000), default=100, show_default=True, help="At most so many.")
@json_option
@tasks_option
@click.pass_context
def late(ctx: click.Context, /, as_json: bool, redis_url: str | None, **asked: Any) -> None:
    """List the runs that have not ended within their lateAfter, and times of schedules that got no run (dts server).

    In a pipe the columns are: kind, id, job, due, late since, state.

    \b
    Examples:
      dts submit --late-after 30m --notify mailto:ops@example.com /usr/local/bin/backup
      dts late
      dts late --all --job 'report*'

    \b
    Exit codes: 0 listed, even if there is none · 2 the server is not of stage 5 · 5 no server
    """
    from common.text.name_patterns import checked_patterns
    from dts_tools.cli.connection import open_tasks

    try:
        checked_patterns([asked["job"]] if asked["job"] else [])
    except ValueError as error:
        raise click.UsageError(f"--job: {error}.") from None
    with open_tasks(ctx, redis_url) as connection:
        found, now = _read(connection, asked), connection.clock.time()
    if as_json:
        print_json(found)
    elif found["runs"] or not on_terminal():
        print_table(COLUMNS, (_row(run, now) for run in found["runs"]), optional=["late since", "job", "kind", "due"])
        if found["open"] > len(found["runs"]):
            print_note(f"{found['open']:,} runs are late; --limit shows more.")
    else:
        print_note("No run was late." if asked["ended"] else "No run is late. --all shows those that have ended.")


def _read(connection: TaskConnection, asked: Mapping[str, Any]) -> Mapping[str, Any]:
    from dts_client.http import Refused
    from dts_client.late_runs import read_late_runs

    try:
        return read_late_runs(connection.http, **asked)
    except Refused as refused:
        if refused.code != "NOT_FOUND":
            raise
        raise click.UsageError("this API has no late runs: they need `dts server` or stage 5.") from None


def _row(run: Mapping[str, Any], now: float) -> list[Cell | str]:
    from dts_tools.cli.views.task import state_cell
    from dts_tools.cli.views.times import ago

    state = state_cell({**run, "job": None, "status": run["status"] or "deleted", "warnings": run.get("hasWarnings")})
    if run["kind"] == "schedule":
        runs = "not started" if run["count"] == 1 else f"{run['count']:,} runs not started"
        state = Cell(f"{runs}: {CAUSES.get(run['cause'], run['cause'])}", "yellow" if run["open"] else "")
    times = (Cell(ago(run[name], now), plain=run[name]) for name in ("dueAt", "lateAt"))
    return [run["kind"], run["id"], run["job"] or "", *times, state]


COMMANDS = [late]
