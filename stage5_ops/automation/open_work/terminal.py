"""Reads and prints open work for commands."""

from collections.abc import Collection, Sequence
from typing import cast

from dts_client.errors import DtsError
from dts_client.http import Http
from dts_tools.output.console import Cell, print_note
from stage5_ops.automation.open_work.model import (
    JobWork,
    OpenWork,
    OpenWorkList,
    RepairRule,
    WaitingWork,
    is_certain,
    is_under_way,
    repair_command,
    superseded_advice,
    unknown_cause,
)

PATH = "/api/v1/open-work"
MOST_NAMED = 5
MOST_LINES = 50
_REASONS = {
    "cancelled": "cancelled",
    "missed": "missed",
    "schedule-paused": "its schedule was paused",
    "schedule-changed": "lost by a change of its schedule",
    "not-started": "not started by the job that it follows",
    "outdated": "outdated: an input was redone",
    "unknown": "unknown: it may have been done",
}
_INPUT_STATES = {
    "open": "which is open",
    "running": "which is being done",
    "later": "whose time has not come",
    "not-started": "which has not run",
    "closed": "which was closed",
}
_BECAUSE = {
    "declared": "",
    "schedule": ", because its date moves",
    "leader": ", because it gets a date from the job that it follows",
    "scheduled-time": ", because it reads TASK_SCHEDULED_AT",
    "step": ", because a step runs a job whose days count",
    "no-date": ", because it has no moving date",
}


def rule_details(api: Http, job_id: str) -> list[tuple[str, Cell]]:
    """Return the lines of `dts job get` about a job's kind and inputs; none for a runner, or if that can't be read."""
    try:
        rule = cast(RepairRule, api.ask("GET", f"/api/v1/jobs/{job_id}/repair-rule"))
    except DtsError:
        return []
    kind = "undeclared" if rule["because"] == "unclear" else rule["repair"]
    waits = [("waiting", Cell(_describe_wait(work))) for work in rule.get("waiting", ())]
    return [("repair", Cell(_describe_rule(rule), plain=kind)), *waits]


def _describe_wait(work: WaitingWork) -> str:
    missing = work["waitsFor"]
    return f"{work['period']} waits for {missing['jobId']} {missing['period']}, {_INPUT_STATES[missing['state']]}"


def _describe_rule(rule: RepairRule) -> str:
    """Say which kind a job is, and how to change that."""
    if rule["because"] == "unclear":
        return "not declared: add `repair: last` if the next success makes up for a failure, or else `repair: all`"
    because = _BECAUSE[rule["because"]]
    if rule["repair"] == "all":
        return f"all: each day counts{because}. To change that, write `repair: last`"
    return f"last: the next success makes up for a failure{because}. To change that, write `repair: all`"


def ask_open_work(api: Http, query: list[tuple[str, str]]) -> OpenWorkList:
    """Return the work with all reasons. Raises DtsError."""
    return cast(OpenWorkList, api.ask("GET", PATH, query=[*query, ("allReasons", "true")]))


def read_open_work(api: Http, job_id: str = "") -> OpenWorkList | None:
    """Return None, after a warning, if it can't be read. That must not hide the problems, which may be the reason."""
    try:
        return ask_open_work(api, [("job", job_id), ("limit", "1000")])
    except DtsError as error:
        print_note(f"warning: the open work can't be listed: {error}")
        return None


def note_open_work(found: OpenWorkList | None, shown: set[str], paused: Collection[str] = ()) -> None:
    """Print a line for the first jobs that are not `shown` yet, and what to do."""
    if not (found and found["total"]):
        return
    rows = _note_left_out([row for row in found["jobs"] if row["jobId"] not in shown])
    for row in rows[:MOST_LINES]:
        print_note(Cell(f"The {row['kind']} {row['jobId']} has open work: {describe_row(row)}", "yellow"))
    if more := found["total"] - len(found["jobs"]) + len(rows[MOST_LINES:]):
        print_note(Cell(f"Further jobs with open work: {more:,}", "yellow"))
    for row in [row for row in found["jobs"] if _is_removed(row)][:MOST_LINES]:
        close = f"dts job close {row['jobId']} --note TEXT"
        print_note(f"The {row['kind']} {row['jobId']} was removed. Add it again to repair its work, or run `{close}`.")
    listed = [work for row in found["jobs"] if not _is_removed(row) for work in row["work"]]
    if listed:
        _advise_repair(listed, paused)


def _is_removed(row: JobWork) -> bool:
    return any(work.get("removed") for work in row["work"])


def _advise_repair(listed: Sequence[OpenWork], paused: Collection[str]) -> None:
    what = "JOB" if any(not work["run"] for work in listed) else "RUN"
    print_note(f"`dts retry --open` repairs open work, and `dts job close {what} --note TEXT` closes it without a run.")
    if any(work["jobId"] in paused for work in listed):
        print_note("A repair takes the work of a paused job only after `dts job resume JOB`.")
    doubtful = [work for work in listed if not (is_certain(work) or is_under_way(work))]
    for work in {work["jobId"]: work for work in doubtful if work["supersededBy"]}.values():
        print_note(superseded_advice(work))
    for reason in sorted({work["reason"] for work in doubtful}):
        print_note(f"A repair takes work that is {reason} only if you choose it: `{repair_command(reason)}`")


def note_unknown_days(rows: list[JobWork]) -> None:
    """Print the days that the system of a backup may have done, and what to do about them."""
    if not rows:
        return
    print_note(
        "These days were not done at the time of the backup. The old system may have done them, so they don't start:"
    )
    for row in rows:
        days = [_name_days(work, row["work"]) for work in row["work"]]
        shown = days if len(days) <= MOST_NAMED else [days[0], "…", f"{days[-1]} ({len(days):,} in all)"]
        print_note(Cell(f"  {row['jobId']}: {', '.join(shown)}", "yellow"))
    print_note("Close those that are done: dts job close JOB --day DATE --note TEXT")
    print_note(f"Then run the others: {repair_command('unknown')}")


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
    text = ", ".join(describe_work(work, row["work"]) for work in named)
    if more := row["count"] - len(named):
        text += f" and {more:,} more"
    if row["dropped"]:
        text += f"; {row['dropped']:,} older ones are no longer listed"
    return text


def _name_days(work: OpenWork, among: Sequence[OpenWork]) -> str:
    """Return its days, and the parameters that tell it from other work of the same days, like a region."""
    days = work["days"]
    alike = [other["params"] for other in among if other["days"] == days]
    differing = {name for params in alike for name, value in work["params"].items() if params.get(name) != value}
    own = [f"{name}={value}" for name, value in work["params"].items() if name in differing]
    return " ".join([*days, *own]) if days else ""


def name_work(work: OpenWork, among: Sequence[OpenWork] = ()) -> str:
    """Return a text like `pay#3 for 2027-01-04`. `among` is the other work of its job."""
    run = work["run"]["name"] if work["run"] else "a run"
    days = _name_days(work, among)
    return f"{run} for {days}" if days else run


def describe_work(work: OpenWork, among: Sequence[OpenWork] = ()) -> str:
    """Return the name of some work, and why it is open."""
    text = name_work(work, among)
    if work["leftOutByPause"]:
        text += f" (left out by {_name_pause(work)})"
    if why := _why_open(work):
        text += f" ({why})"
    if newer := work.get("supersededBy"):
        text += f" ({newer} has succeeded since)"
    if work["running"]:
        text += f" ({work['running']['name']} is in progress)"
    return text


def _why_open(work: OpenWork) -> str:
    """Return '' for a plain failure, and for work that is running."""
    if work.get("inRepair"):
        return "waits in a repair or backfill"
    if work.get("otherSuccess"):
        return f"unknown: {unknown_cause(work)}"
    if work["reason"] == "failed" and not work["hasRun"]:
        return "failed or rolled back in another workflow"
    return "" if work["running"] else _REASONS.get(work["reason"], "")
