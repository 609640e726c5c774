"""`dts job close`."""

import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING

import click

from dts_tools.cli.errors import NotFound
from dts_tools.cli.options import api_option, json_option
from dts_tools.output.console import print_json, print_note
from stage5_ops.automation.jobs.cli.completion import job_ids

if TYPE_CHECKING:
    from stage5_ops.automation.jobs.cli.connection import JobApi
    from stage5_ops.automation.open_work.model import OpenWork


@click.command(short_help="Close open work that need not run.")
@click.argument("name", metavar="JOB|RUN", shell_complete=job_ids)
@click.option("--note", "notes", required=True, metavar="TEXT", multiple=True, help="Why it need not run.")
@click.option(
    "--day",
    "days",
    metavar="DATE",
    multiple=True,
    help="Close only the work for this date, as `dts status` shows it. Repeatable.",
)
@click.option(
    "-p", "--param", "params", metavar="NAME=VALUE", multiple=True, help="Close only the work with this value."
)
@json_option
@api_option
@click.pass_context
def close(
    ctx: click.Context, name: str, *, notes: Sequence[str], days: Sequence[str], params: Sequence[str], as_json: bool
) -> None:
    """Close the open work of a failed run, or all of a job or schedule. `dts status` lists open work.

    `dts retry --open` leaves closed work out. Its runs stay as they are. If the days of its followers count, those
    are then listed as not done.

    \b
    Examples:
      dts job close payout#41 --note 'paid by hand at the bank'
      dts job close report --note 'nobody needs the old reports'
      dts job close report --day 2027-03-02 --day 2027-03-03 --note 'the shop was closed'
      dts job close payout --day 2027-03-02 -p region=eu --note 'paid by hand'

    \b
    Exit codes: 0 closed · 2 wrong usage · 3 it has no open work · 4 not allowed · 5 no server
    """
    from dts_tools.cli.undone_days import report_followers
    from stage5_ops.automation.jobs.cli.connection import open_jobs
    from stage5_ops.automation.open_work.model import LONGEST_NOTE
    from stage5_ops.automation.open_work.terminal import PATH, describe_work

    if len(set(days)) > 1 and len(set(notes)) > 1:
        raise click.UsageError("several days share one --note. For different notes, close each day by itself.")
    note = notes[-1]
    if not note.strip() or len(note) > LONGEST_NOTE:
        raise click.UsageError(f"--note takes a text of 1 to {LONGEST_NOTE} characters.")
    with open_jobs(ctx) as api:
        listed = _open_work_of(api, name) or _work_of_run(api, name)
        chosen = _choose(api, name, listed, days, params)
        if not as_json:
            _confirm_several(chosen, days)
        body = {"jobId": chosen[0]["jobId"], "workIds": [work["workId"] for work in chosen], "note": note}
        answer = api.http.ask("POST", f"{PATH}/close", body, again=False)
    if as_json:
        print_json(answer)
        return
    for work in chosen:
        outcome = "Closed" if work["workId"] in answer["closed"] else "No longer open"
        print_note(f"{outcome}: {describe_work(work, listed)}")
        if running := work["running"]:
            print_note(f"warning: closing stops no run. To stop this one: dts cancel '{running['name']}'")
    report_followers(answer)


def _choose(
    api: "JobApi", name: str, listed: Sequence["OpenWork"], days: Sequence[str], params: Sequence[str]
) -> list["OpenWork"]:
    """Return the work with these values on any of these days.

    Raises NotFound if there is none, or if a day without such work may be mistyped.
    """
    matching = [work for work in listed if _has_values(work, params)]
    without_work = [day for day in days if not any(_is_for(work, day) for work in matching)]
    chosen = [work for work in matching if not days or any(_is_for(work, day) for day in days)]
    unexplained = [day for day in without_work if not (chosen and _is_settled(api, listed, day))]
    if unexplained or not chosen:
        wanted = " ".join([*unexplained, *params]).strip()
        raise NotFound(
            f"{name} has no open work for {wanted!r}, so nothing was closed. `dts status` lists what is open"
        )
    if without_work:
        print_note(f"Already closed or done: {', '.join(without_work)}")
    return chosen


def _is_settled(api: "JobApi", listed: Sequence["OpenWork"], day: str) -> bool:
    """Return whether a day that lacks the wanted work is closed or done, apart from work with other values."""
    from dts_client.http import Refused
    from stage5_ops.automation.open_work.days.terminal import read_table

    if any(_is_for(work, day) for work in listed):
        return True
    job_id = listed[0]["jobId"]
    date = day.partition("T")[0]
    try:
        table = read_table(api.http, job_id, date)
    except Refused:
        # It is not a date, or the server has no table of days.
        return False
    cells = [cell for row in table["jobs"] if row["jobId"] == job_id for cell in row["days"]]
    return any(cell["day"] == date and cell["state"] in ("closed", "done", "done-twice") for cell in cells)


def _is_for(work: "OpenWork", day: str) -> bool:
    """A date also matches the planned times of that day."""
    return any(day in (own, own.partition("T")[0]) for own in work["days"])


def _has_values(work: "OpenWork", params: Sequence[str]) -> bool:
    return {f"{name}={value}" for name, value in work["params"].items()}.issuperset(params)


def _confirm_several(chosen: Sequence["OpenWork"], days: Sequence[str]) -> None:
    """At a terminal, ask before closing the work of several regions, customers or times of one day."""
    from stage5_ops.automation.open_work.terminal import describe_work

    has_several = any(sum(_is_for(work, day) for work in chosen) > 1 for day in days)
    if has_several and sys.stdin.isatty():
        for work in chosen:
            print_note(describe_work(work, chosen))
        click.confirm("Close all of these? To choose among them, add -p NAME=VALUE", abort=True, err=True)


def _open_work_of(api: "JobApi", job_id: str) -> list["OpenWork"]:
    from dts_client.http import Refused
    from dts_tools.cli.run_names import is_id
    from stage5_ops.automation.open_work.model import MOST_OPEN
    from stage5_ops.automation.open_work.terminal import ask_open_work

    if not is_id(job_id):
        return []
    try:
        rows = ask_open_work(api.http, [("job", job_id), ("perJob", str(MOST_OPEN))])["jobs"]
    except Refused as refused:
        if refused.code != "NOT_FOUND":
            raise
        raise click.UsageError("this API has no open work: that needs `dts server` or stage 5.") from None
    return [work for row in rows for work in row["work"]]


def _work_of_run(api: "JobApi", name: str) -> list["OpenWork"]:
    """The run may have been deleted, so its job is taken from its name. Raises NotFound."""
    from stage5_ops.automation.open_work.terminal import MOST_NAMED, describe_work
    from stage5_ops.base.scheduled_ids import without_times

    job_id = without_times(name).partition("#")[0]
    of_job = _open_work_of(api, job_id) or _open_work_of(api, _job_of(api, name))
    if found := [work for work in of_job if work["run"] and name in work["run"].values()]:
        return found
    if of_job:
        listed = ", ".join(map(describe_work, of_job[:MOST_NAMED]))
        raise NotFound(f"{name} is not the newest failed run of any open work. These are: {listed}")
    raise NotFound(f"{name} has no open work. `dts status` lists what is open")


def _job_of(api: "JobApi", run_id: str) -> str:
    from dts_client.resources import read_item
    from dts_tools.cli.run_names import is_id

    if not is_id(run_id):
        return ""
    run = read_item(api.http, "/api/v1/tasks", run_id) or read_item(api.http, "/api/v1/workflows", run_id)
    return str(run["job"]["jobId"]) if run and run.get("job") else ""
