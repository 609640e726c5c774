"""Reads and prints the table of days for `dts job days`."""

from collections.abc import Iterator
from itertools import groupby
from typing import cast

from dts_client.http import Http
from dts_tools.output.console import Cell, on_terminal, print_note, print_table, terminal
from stage5_ops.automation.open_work.days.model import (
    MOST_ROWS,
    NOT_DONE,
    PATH,
    Day,
    DayState,
    DayTable,
    JobDays,
)

MOST_LINES = 50
MARKS: dict[DayState, Cell] = {
    "done": Cell("✓", "green"),
    "done-twice": Cell("✓✓", "dark_orange"),
    "running": Cell(">", "cyan"),
    "open": Cell("✗", "bold red"),
    "closed": Cell("c"),
    "unknown": Cell("?", "bold yellow"),
    "not-due": Cell("·", "dim"),
    "no-record": Cell("_", "dim"),
}
_REASONS = {
    "paused": "left out by a pause",
    "schedule-paused": "left out by a paused schedule",
    "schedule-changed": "lost by a change of its schedule",
    "not-started": "not started by the job that it follows",
    "outdated": "outdated, because an input was redone",
    "overdue": "not started by a scheduler yet",
    "leader": "waiting for the job that it follows",
}
_TO_CHOOSE = ("cancelled", "missed", "schedule-paused", "schedule-changed", "not-started")


def read_table(api: Http, job_id: str, until: str) -> DayTable:
    """Return the table with all its rows. Raises DtsError."""

    def read_page(last_day: str, offset: int) -> DayTable:
        query = {"job": job_id, "until": last_day, "limit": str(MOST_ROWS), "offset": str(offset)}
        return cast(DayTable, api.ask("GET", PATH, query=[(name, value) for name, value in query.items() if value]))

    table = read_page(until, 0)
    # A row can move between two requests.
    rows = {row["jobId"]: row for row in table["jobs"]}
    for offset in range(MOST_ROWS, table["total"], MOST_ROWS):
        rows |= {row["jobId"]: row for row in read_page(table["days"][-1], offset)["jobs"]}
    return table | {"jobs": list(rows.values())}


def print_days(table: DayTable, *, of_one_job: bool) -> None:
    """Print the table on stdout. The days that are not done, and the command that repairs them, go to stderr."""
    if on_terminal():
        _draw(table)
    else:
        print_table([], ([row["jobId"], *(day["state"] for day in row["days"])] for row in table["jobs"]))
        print_note(f"The columns are the days from {table['days'][0]} to {table['days'][-1]}.")
    lines = [f"  {row['jobId']}: {text}" for row in table["jobs"] if (text := "; ".join(_not_done(row)))]
    if lines:
        print_note("Not done:")
    for line in lines[:MOST_LINES]:
        print_note(line)
    if more := len(lines[MOST_LINES:]):
        print_note(f"  Further jobs: {more:,}")
    for advice in _advice(table, of_one_job=of_one_job):
        print_note(advice)


def _draw(table: DayTable) -> None:
    # print_table leaves two blanks between columns, and 14 days with counts would not fit into 80 characters.
    from rich.text import Text

    first = table["days"][0]
    last = table["days"][-1]
    lines = [[Cell(text, "bold") for text in ("JOB", *(day[-2:] for day in table["days"]))]]
    lines += [[Cell("  " * row["depth"] + row["jobId"]), *map(_mark, row["days"])] for row in table["jobs"]]
    widths = [max(len(cell.text) for cell in column) for column in zip(*lines, strict=True)]
    console = terminal()
    console.print(f"{first} to {last}")
    for cells in lines:
        line = Text(" ").join(
            Text(cell.text.ljust(width), cell.style) for cell, width in zip(cells, widths, strict=True)
        )
        line.rstrip()
        console.print(line, soft_wrap=True)
    legend = (Text.assemble((mark.text, mark.style), " ", state.replace("-", " ")) for state, mark in MARKS.items())
    console.print(Text("  ").join(legend), soft_wrap=True)
    if any(day["count"] > 1 for row in table["jobs"] for day in row["days"]):
        console.print("✓24: done 24 times  ✗1/24: 1 of 24 times is not done")


def _mark(day: Day) -> Cell:
    mark = MARKS[day["state"]]
    if day["count"] <= 1:
        return mark
    count = f"{day['notDone']}/{day['count']}" if day["notDone"] else day["count"]
    return Cell(f"{mark.text}{count}", mark.style)


def _not_done(row: JobDays) -> Iterator[str]:
    """Yield texts like `2027-03-02 to 2027-03-04 missed`."""
    if row["olderNotDone"]:
        yield f"{row['olderNotDone']:,} before {row['days'][0]['day']}"
    for why, group in groupby(row["days"], _why_not_done):
        first, *rest = (day["day"] for day in group)
        if why:
            yield f"{f'{first} to {rest[-1]}' if rest else first} {why}"


def _why_not_done(day: Day) -> str:
    reason = day["reason"] or ""
    if day.get("inRepair"):
        return "waiting in a repair or backfill"
    if "waitsFor" in day and reason in ("leader", "later"):
        return f"waiting for {day['waitsFor']}"
    why = _REASONS.get(reason, reason) if day["state"] in NOT_DONE else ""
    return f"{why}, and waiting for {day['waitsFor']}" if why and "waitsFor" in day else why


def _advice(table: DayTable, *, of_one_job: bool) -> Iterator[str]:
    days = [day for row in table["jobs"] for day in row["days"]]
    reasons = {day["reason"] for day in days if day["repairable"] and "waitsFor" not in day}
    for job_id in sorted({day["waitsFor"] for day in days if day["repairable"] and "waitsFor" in day}):
        yield f"To make a missing input: dts backfill {job_id} --days FIRST..LAST. `dts job get` names its period."
    command = ["dts retry --open", *(row["jobId"] for row in table["jobs"] if of_one_job)]
    if reasons - {"unknown", "outdated"} or any(row["olderNotDone"] for row in table["jobs"]):
        yield " ".join(
            ["To repair them:", *command, *(f"--also {reason}" for reason in _TO_CHOOSE if reason in reasons)]
        )
    if "outdated" in reasons:
        yield "To do outdated work a second time, even with `once`: dts retry --open JOB --also outdated"
    if "unknown" in reasons:
        yield "Check the unknown days, and close those that are done: dts job close JOB --day DATE --note TEXT"
        yield " ".join(["Then run the others:", *command, "--also unknown"])
    if any(day["reason"] == "overdue" for day in days):
        yield "`dts status` says why schedules don't start their runs."
