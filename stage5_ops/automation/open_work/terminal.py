"""Reads and prints open work for commands. Internal."""

from typing import cast

from dts_client.errors import DtsError
from dts_client.http import Http, Refused
from dts_tools.output.console import Cell, print_note
from stage5_ops.automation.open_work.model import JobWork, OpenWork, OpenWorkList, days_of

PATH = "/api/v1/open-work"
MOST_NAMED = 5
MOST_LINES = 50


def read_open_work(api: Http, job_id: str = "") -> OpenWorkList | None:
    """Return None, after a warning, if it can't be read. That must not hide the problems, which may be the reason."""
    try:
        return cast(OpenWorkList, api.ask("GET", PATH, query=[("job", job_id), ("limit", "1000")]))
    except DtsError as error:
        if isinstance(error, Refused) and error.code == "NOT_FOUND":
            # The server is older than this command.
            return OpenWorkList(jobs=[], total=0)
        print_note(f"warning: the open work can't be listed: {error}")
        return None


def note_open_work(found: OpenWorkList | None, shown: set[str]) -> None:
    """Print a line for the first jobs that are not `shown` yet, and what to do."""
    if not (found and found["total"]):
        return
    rows = _note_left_out([row for row in found["jobs"] if row["jobId"] not in shown])
    for row in rows[:MOST_LINES]:
        print_note(Cell(f"The {row['kind']} {row['jobId']} has open work: {describe_row(row)}", "yellow"))
    if more := found["total"] - len(found["jobs"]) + len(rows[MOST_LINES:]):
        print_note(Cell(f"Further jobs with open work: {more:,}", "yellow"))
    lacks_runs = any(work["leftOutByPause"] for row in found["jobs"] for work in row["work"])
    what = "JOB" if lacks_runs else "RUN"
    print_note(f"`dts retry --open` repairs open work, and `dts job close {what} --note TEXT` closes it without a run.")


def _note_left_out(rows: list[JobWork]) -> list[JobWork]:
    """Print one line for the jobs that owe only what one pause has left out. Returns the other rows."""
    groups: dict[str, list[str]] = {}
    for row in rows:
        pauses = set(map(_name_pause, row["work"]))
        is_whole = row["count"] == len(row["work"]) and not row["dropped"]
        if is_whole and len(pauses) == 1 and all(work["leftOutByPause"] for work in row["work"]):
            groups.setdefault(pauses.pop(), []).append(row["jobId"])
    noted: set[str] = set()
    for pause, jobs in groups.items():
        if len(jobs) > 1:
            names = ", ".join(sorted(jobs)[:MOST_NAMED]) + (", …" if jobs[MOST_NAMED:] else "")
            print_note(Cell(f"{len(jobs):,} jobs have open work, left out by {pause}: {names}", "yellow"))
            noted.update(jobs)
    return [row for row in rows if row["jobId"] not in noted]


def _name_pause(work: OpenWork) -> str:
    if by := work.get("pausedBy"):
        return f"the pause {work['pauseReason']!r} of {by.partition('/')[2] or by}"
    return "a pause"


def describe_row(row: JobWork) -> str:
    """Name the oldest open work of a job, and count the rest."""
    named = row["work"][:MOST_NAMED]
    text = ", ".join(map(describe_work, named))
    if more := row["count"] - len(named):
        text += f" and {more:,} more"
    if row["dropped"]:
        text += f"; {row['dropped']:,} older ones are no longer listed"
    return text


def describe_work(work: OpenWork) -> str:
    """Return a text like `pay#3 for 2027-01-04`."""
    text = work["run"]["name"] if work["run"] else "a run"
    if days := days_of(work):
        text += f" for {' '.join(days)}"
    if work["leftOutByPause"]:
        text += f" (left out by {_name_pause(work)})"
    if work["running"]:
        text += f" ({work['running']['name']} is in progress)"
    return text
