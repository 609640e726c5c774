"""`dts backfill`: shows the plan for a range, asks, and starts it."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Any

from common.domain.errors import Unanswered
from common.text.formatting import plural
from dts_client.json_types import Document
from dts_client.resources import item_path
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.open_retry import (
    agrees,
    has_succeeded,
    note_address,
    values_of,
    wait_for_repair,
)
from dts_tools.output.console import print_json, print_line, print_note
from dts_tools.output.exit_codes import ExitCode

ROWS_AT_EACH_END = 5
_NEEDS_NO_ACTION = ("done", "closed", "running", "in-repair", "early", "due", "blocked")


def backfill_job(connection: TaskConnection, job_id: str, options: Mapping[str, Any]) -> int:
    """Carry out the command, and return its exit code."""
    path = f"{item_path('/api/v1/jobs', job_id)}/backfill"
    asked = {"days": options["days"], "again": options["again"], "followers": not options["no_followers"]}
    as_json = options["as_json"]
    try:
        plan = connection.http.ask("POST", f"{path}/plan", asked)
    except Unanswered as error:
        error.of_read = True
        raise
    if not as_json:
        _print_plan(plan)
    may_start = plan["runs"] and not options["dry_run"]
    repair = None
    if may_start and (options["yes"] or (not as_json and agrees(plan))):
        repair = connection.http.ask(
            "POST", path, asked | {"planId": plan["planId"], "atOnce": options["at_once"] or 0}
        )
        note_address(connection, repair, "backfill")
    if repair and options["wait"]:
        repair = wait_for_repair(connection, repair)
        _note_rest(plan["jobId"], repair, options)
    if as_json:
        print_json({"plan": plan, "repair": repair})
    if options["dry_run"]:
        print_note("This was a dry run, so nothing was started.")
    elif may_start and not repair:
        print_note("Nothing was started. With --yes, it starts without a question.")
        return ExitCode.USAGE
    return _exit_code(plan, repair if options["wait"] else None)


def _note_rest(job_id: str, repair: Document, options: Mapping[str, Any]) -> None:
    """Work that a repeat has not reached is still done, so no list has it."""
    flags = "--again --no-followers" if options["no_followers"] else "--again"
    for days in repair["rest"] if options["again"] else ():
        print_note(f"Not recomputed. To go on: dts backfill {job_id} --days {days} {flags}")


def _exit_code(plan: Document, ended: Document | None) -> int:
    if ended and not has_succeeded(ended):
        return ExitCode.FAILED
    is_complete = all(work["reason"]["code"] in _NEEDS_NO_ACTION for work in plan["leftOut"])
    return ExitCode.OK if is_complete else ExitCode.REFUSED


def _print_plan(plan: Document) -> None:
    runs = plan["runs"]
    if runs:
        print_line(f"Will run {plan['jobId']} for {_span(runs)} ({plural(len(runs), 'run')}):")
        _print_rows(runs)
    for note in dict.fromkeys(note for work in runs for note in work["notes"]):
        print_line(f"Note: {note}")
    if plan["followers"]:
        print_line(f"Then, when their inputs are done: {', '.join(plan['followers'])}")
    _print_left_out(plan)
    if days := plan["daysWithoutWork"]:
        print_line(f"No schedule has a time for {plural(days, 'day')} of this range.")
    if plan["repeats"] and plan["once"]:
        count = plural(plan["repeats"], "run")
        print_line(f"Careful: {plan['jobId']} has `once`, and this REPEATS work that is done, or may be, in {count}.")
    elif plan["repeats"]:
        print_line(f"This repeats work that is done, or may be, in {plural(plan['repeats'], 'run')}.")
    if not runs:
        print_line("There is nothing to run.")


def _print_left_out(plan: Document) -> None:
    groups = defaultdict(list)
    for work in plan["leftOut"]:
        groups[work["reason"]["code"]].append(work)
    if done := groups.pop("done", None):
        print_line(f"Done already: {len(done):,} in {_span(done)}. With --again, they run too.")
    if groups:
        print_line("Left out:")
    for rows in groups.values():
        _print_rows(rows)
    if "cancelled" in groups:
        print_line(f"To run the cancelled work: dts retry --open {plan['jobId']} --also cancelled")
    if "unknown" in groups or "outdated" in groups:
        print_line("To run work that is done or may be, name only its days, and add --again.")


def _span(rows: Sequence[Document]) -> str:
    first = rows[0]["period"]
    last = rows[-1]["period"]
    return str(first) if first == last else f"{first}..{last}"


def _print_rows(rows: Sequence[Document]) -> None:
    """Print a short list whole, and of a long one its two ends."""
    hidden = len(rows) - 2 * ROWS_AT_EACH_END
    lines = [f"  {_row(work)}" for work in rows]
    if hidden > 1:
        lines[ROWS_AT_EACH_END:-ROWS_AT_EACH_END] = [f"  … {hidden:,} more; --json lists all"]
    for line in lines:
        print_line(line)


def _row(work: Document) -> str:
    period = work["period"]
    others = {name: value for name, value in work["params"].items() if value != period}
    text = " ".join([period, *values_of(others)])
    if why := work.get("reason"):
        return f"{text}: {why['text']}"
    return f"{text} (after the failure of {work['runName']})" if work["run"] else text
