"""Formats schedules for a terminal and a pipe."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import click

from common.features.schedules.summary import command_of, timeouts_of
from dts_tools.cli.views.effective import timeouts_text
from dts_tools.cli.views.task import state_cell
from dts_tools.output.console import Cell, on_terminal, print_note, print_table, status_cell

COUNTS = ("fired", "skipped", "missed")
MOST_LISTED = 10
_OUTCOMES = {"fired": "green", "skipped": "yellow", "missed": "bold red"}


def next_of(schedule: Mapping[str, Any]) -> str:
    """Return the schedule's next time in UTC, or why it has none."""
    if schedule.get("next"):
        return str(schedule["next"][0]["utc"])
    return "paused" if schedule.get("paused") or schedule.get("pauses") else "never"


def when_of(schedule: Mapping[str, Any]) -> str:
    """Return the schedule's expression and time zone, as the user wrote them."""
    cron = schedule.get("cron")
    text = " | ".join(cron) if isinstance(cron, list) else cron or f"every {schedule.get('every')}"
    return f"{text} ({schedule.get('timezone')}){_days_of(schedule)}"


def _days_of(schedule: Mapping[str, Any]) -> str:
    if not schedule.get("calendar"):
        return ""
    if schedule.get("onDayOff") in ("next", "previous"):
        return f" or the {schedule['onDayOff']} working day of {schedule['calendar']}"
    days = f"working day {schedule['workday']}" if schedule.get("workday") else "working days"
    if schedule.get("workday") == -1 and on_terminal():
        days = "the last working day"
    return f" on {days} of {schedule['calendar']}"


def skipped_days(schedule: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Return the days or ranges that the schedule's calendar skips, each with the reason."""
    return [
        (f"{one['day']} to {one['until']}" if one.get("until") else one["day"], one["reason"])
        for one in schedule.get("skippedDays", ())
    ]


def print_warnings(schedule: Mapping[str, Any], prefix: str = "") -> None:
    """Print the `warnings` of a schedule on stderr, except those that this command has printed already."""
    for warning in mark_printed(f"{prefix}{text}" for text in schedule.get("warnings", ())):
        print_note(f"warning: {warning}")


def mark_printed(warnings: Iterable[str]) -> list[str]:
    """Record these warnings for the current command, and return the new ones. A server finds the same mistakes."""
    ctx = click.get_current_context(silent=True)
    printed = ctx.meta.setdefault("dts.warnings", set()) if ctx else set()
    new = [warning for warning in warnings if warning not in printed]
    printed.update(new)
    return new


def result_of(schedule: Mapping[str, Any]) -> Cell:
    """Return the status of the schedule's last run that has ended, "stuck", "missed", or "-"."""
    if "stuck" in schedule:
        return Cell("stuck", "bold red")
    last = schedule.get("lastResult") or {}
    if last.get("outcome") == "missed":
        return Cell("missed", _OUTCOMES["missed"])
    return status_cell(last.get("status") or "-", last.get("warnings"))


def print_schedules(schedules: Iterable[Mapping[str, Any]]) -> None:
    """Print the table of `dts schedule list`."""
    if on_terminal():
        shown = ([one["scheduleId"], result_of(one), next_of(one), when_of(one), command_of(one)] for one in schedules)
        print_table(
            ("schedule", "last result", "next", "when", "command"),
            shown,
            elastic=["when", "command"],
            optional=["when", "command"],
        )
        return
    # New columns come last, because scripts select them by number.
    rows = (
        [one["scheduleId"], next_of(one), *(str(one[n]) for n in COUNTS), when_of(one), result_of(one), command_of(one)]
        for one in schedules
    )
    print_table(("schedule", "next", *COUNTS, "when", "last result", "command"), rows)


def schedule_details(schedule: Mapping[str, Any]) -> Iterator[tuple[str, Cell | str]]:
    """Yield names and values, the most important first."""
    yield "schedule", schedule["scheduleId"]
    yield from ((name, Cell(str(schedule[name]), "bold red")) for name in ("trouble", "stuck") if schedule.get(name))
    yield "when", f"{when_of(schedule)}: {schedule['words']}"
    yield "command", command_of(schedule)
    if schedule.get("ownedByJob"):
        yield "defined in", f"the field `schedule` of the job {schedule['scheduleId']}"
    if schedule["paused"]:
        yield "paused", "until it is resumed" if schedule["paused"] is True else f"until {schedule['paused']}"
    yield from _times(schedule)
    yield "overlap", str(schedule["overlap"])
    yield "catch up", str(schedule["catchUp"])
    yield from [("start by", "the next time")] if schedule.get("startByNext") else []
    if schedule.get("files"):
        yield "files", str(schedule["files"])
    if schedule.get("lateAfter"):
        yield "late after", f"{schedule['lateAfter']:.15g} s"
    yield "runs", "  ".join(f"{schedule[name]} {name}" for name in COUNTS)
    if extra := sum(run["outcome"] == "fired" and bool(_manual_trigger(run)) for run in schedule.get("runs", ())):
        yield "by hand", f"{extra} of the last runs; they are not counted above"
    if schedule["running"]:
        yield "running", _list_runs(schedule["running"])
    if schedule["waiting"]:
        yield "waiting", _list_runs(schedule["waiting"])
    yield "changed", f"{schedule['updatedAt']} by {schedule['updatedBy']}"


def _list_runs(run_ids: Sequence[str]) -> str:
    """Return the ids. For people, many are shortened to the first and the last; a pipe gets all."""
    if len(run_ids) <= MOST_LISTED or not on_terminal():
        return " ".join(run_ids)
    return f"{len(run_ids):,} runs, from {run_ids[0]} to {run_ids[-1]}"


def _times(schedule: Mapping[str, Any]) -> Iterator[tuple[str, Cell | str]]:
    if schedule.get("pauses"):
        yield "pauses", Cell("; ".join(schedule["pauses"]), "yellow")
    for number, one in enumerate(schedule["next"]):
        yield "" if number else "next", f"{one['utc']}  {one['local']}"
    for number, (days, reason) in enumerate(skipped_days(schedule)):
        yield "" if number else "days off", f"{days}  {reason}"
    if limits := timeouts_text(timeouts_of(schedule)):
        yield "time limit", limits


def run_of(run: Mapping[str, Any]) -> tuple[Cell | str, ...]:
    """Return a row for the table of last runs."""
    time = str(run["time"]) if not run.get("until") else f"{run['time']} to {run['until']} ({run['count']})"
    outcome = str(run["outcome"])
    status = state_cell(run) if run.get("status") else ""
    return (
        time,
        Cell(
            f"{outcome} ({_manual_trigger(run)})" if _manual_trigger(run) else outcome,
            _OUTCOMES.get(outcome, ""),
            outcome,
        ),
        status,
        str(run.get("taskId") or run.get("workflowId") or run.get("reason") or ""),
    )


def _manual_trigger(run: Mapping[str, Any]) -> str:
    """Return how a person asked for a run, or '' if it was a time of the schedule."""
    return next((how for how in ("manual", "backfill") if run.get(how)), "")
