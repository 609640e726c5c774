"""Shows what `dts schedule backfill` would do."""

from dts_client.http import Document, Refused
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.task_client import TaskClient
from dts_tools.output.console import print_note, print_table


def read_plan(connection: TaskConnection, schedule_id: str, first: str, last: str) -> Document | None:
    """Return the plan. Returns None if there is no such schedule, or if the server can't make plans."""
    try:
        return TaskClient(connection.http).plan_backfill(schedule_id, first, last)
    except Refused as refused:
        # Stages 1 to 4 lack the route.
        if refused.status not in (404, 405):
            raise
        return None


def why_skipped(schedule_id: str, first: str, last: str, connection: TaskConnection, run_id: str) -> str:
    """Return why the gate skips a run of this period now, or ''."""
    plan = read_plan(connection, schedule_id, first, last) or {"times": []}
    return next((time["reason"] for time in plan["times"] if (time["runId"], time["action"]) == (run_id, "skip")), "")


def print_plan(plan: Document) -> None:
    """Print a row for each missing time, and the warnings about the others."""
    if times := plan["times"]:
        rows = ((time["local"], time["action"], time["reason"], time.get("period", "")) for time in times)
        print_table(("time", "action", "reason", "works on"), rows)
    for warning in plan["warnings"]:
        print_note(f"Warning: {warning}.")
    print_note("This was a dry run, so nothing was started." if times or plan["warnings"] else "No runs are missing.")
