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
    rows = [row for row in found["jobs"] if row["jobId"] not in shown]
    for row in rows[:MOST_LINES]:
        print_note(Cell(f"The {row['kind']} {row['jobId']} has open work: {describe_row(row)}", "yellow"))
    if more := found["total"] - len(found["jobs"]) + len(rows[MOST_LINES:]):
        print_note(Cell(f"Further jobs with open work: {more:,}", "yellow"))
    lacks_runs = any(work["leftOutByPause"] for row in found["jobs"] for work in row["work"])
    what = "JOB" if lacks_runs else "RUN"
    print_note(f"`dts retry --open` repairs open work, and `dts job close {what} --note TEXT` closes it without a run.")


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
        text += " (left out by a pause)"
    if work["running"]:
        text += f" ({work['running']['name']} is in progress)"
    return text
