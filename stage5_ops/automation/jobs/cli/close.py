"""`dts job close`."""

import sys
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, cast

import click

from dts_client.json_types import Document
from dts_tools.cli.errors import NotFound
from dts_tools.cli.options import NOTE, api_option, json_option
from dts_tools.output.console import print_json, print_note
from dts_tools.output.exit_codes import ExitCode
from stage5_ops.automation.jobs.cli.completion import job_ids

if TYPE_CHECKING:
    from stage5_ops.automation.jobs.cli.connection import JobApi
    from stage5_ops.automation.open_work.model import OpenWork


@click.command(short_help="Close open work that need not run.")
@click.argument("name", metavar="JOB|RUN", shell_complete=job_ids)
@click.option("--note", "notes", required=True, type=NOTE, multiple=True, help="Why it need not run.")
@click.option(
    "--day",
    "days",
    metavar="DATE",
    multiple=True,
    help="Close only the work for this date, hour or month, as `dts status` shows it, also in advance. Repeatable.",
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
    are then listed as not done. A day that you close in advance does not run. To close a day whose run is in progress,
    use `dts cancel RUN --close NOTE`.

    \b
    Examples:
      dts job close payout#41 --note 'paid by hand at the bank'
      dts job close report --note 'nobody needs the old reports'
      dts job close report --day 2027-03-02 --day 2027-03-03 --note 'the shop was closed'
      dts job close payout --day 2027-03-02 -p region=eu --note 'paid by hand'

    \b
    Exit codes: 0 closed · 2 wrong usage, or in progress · 3 no such job or open work · 4 not allowed · 5 no server
    """
    from common.features.stage5.jobs.period_spellings import checked_period, read_hour
    from dts_tools.cli.undone_days import report_followers
    from stage5_ops.automation.jobs.cli.connection import open_jobs
    from stage5_ops.automation.open_work.model import LONGEST_NOTE, has_values, in_progress_error, is_for_day

    days = list(map(read_hour, days))
    if len(set(days)) > 1 and len(set(notes)) > 1:
        raise click.UsageError("several days share one --note. For different notes, close each day by itself.")
    note = notes[-1]
    if not note.strip() or len(note) > LONGEST_NOTE:
        raise click.UsageError(f"--note takes a text of 1 to {LONGEST_NOTE} characters.")
    with open_jobs(ctx) as api:
        is_job = bool(days) and _is_job_or_schedule(api, name)
        listed = _open_work_of(api, name) or ([] if is_job else _work_of_run(api, name))
        matching = [work for work in listed if has_values(work["params"], params)]
        chosen = [work for work in matching if not days or any(is_for_day(work, day) for day in days)]
        unlisted = (day for day in dict.fromkeys(days) if not any(is_for_day(work, day) for work in matching))
        other_days = list(map(checked_period, unlisted))
        if not (is_job if other_days else chosen):
            raise NotFound(_no_work(name, [*other_days, *params]))
        if not as_json:
            _confirm_several(chosen, days)
        # These days come first, because the server refuses one that no schedule asks for.
        answers = [_close_day(api, name, day, params, note, as_json=as_json) for day in other_days]
        answers += [_close_listed(api, chosen, listed, note, as_json=as_json)] if chosen else []
    answer = _joined(answers)
    if as_json:
        print_json(answer)
    else:
        report_followers(answer)
    if answer["running"]:
        print_note(f"error: {in_progress_error(answer['running'])}")
        ctx.exit(ExitCode.USAGE)
    if not (answer["closed"] or chosen):
        raise NotFound(_no_work(name, [*other_days, *params]))


def _no_work(name: str, wanted: Sequence[str]) -> str:
    text = " ".join(wanted).strip()
    return f"{name} has no open work for {text!r}, so nothing was closed. `dts status` lists what is open"


def _close_listed(
    api: JobApi, chosen: Sequence[OpenWork], listed: Sequence[OpenWork], note: str, *, as_json: bool
) -> Document:
    from stage5_ops.automation.open_work.terminal import PATH, name_work

    body = {"jobId": chosen[0]["jobId"], "workIds": [work["workId"] for work in chosen], "note": note}
    answer = api.http.ask("POST", f"{PATH}/close", body, again=False)
    for work in () if as_json else chosen:
        if work["workId"] in answer["closed"]:
            print_note(f"Closed: {name_work(work, listed)}")
        elif not answer["running"]:
            print_note(f"No longer open: {name_work(work, listed)}")
    return answer


def _close_day(api: JobApi, job_id: str, day: str, params: Sequence[str], note: str, *, as_json: bool) -> Document:
    """Close a day that has no open work, like a future one."""
    from dts_tools.cli.undone_days import name_values
    from stage5_ops.automation.open_work.terminal import PATH

    wanted = " ".join([day, *params])
    if not as_json and sys.stdin.isatty():
        click.confirm(
            f"{job_id} has no open work for {wanted}. Close it, so that it does not run?", abort=True, err=True
        )
    values = dict(param.partition("=")[::2] for param in params)
    body = {"jobId": job_id, "day": day, "params": values, "note": note}
    answer = api.http.ask("POST", f"{PATH}/close", body, again=False)
    if not as_json:
        closed = f"Closed: {job_id} for {day}{name_values(answer)}. It was not open, and now it does not run."
        others = " That day can still run with other values." if answer["params"] else ""
        print_note(closed + others if answer["closed"] else f"Already closed or done: {wanted}")
    return answer


def _joined(answers: Sequence[Document]) -> Document:
    """Return one answer for several requests. Each lists all that the followers owe by then."""
    undone = {(work["jobId"], work["workId"]): work for answer in answers for work in answer["undone"]}
    return {
        "jobId": answers[0]["jobId"],
        "closed": [work_id for answer in answers for work_id in answer["closed"]],
        "undone": list(undone.values()),
        "running": [name for answer in answers for name in answer["running"]],
    }


def _is_job_or_schedule(api: JobApi, name: str) -> bool:
    from dts_client.resources import read_item
    from dts_tools.cli.run_names import is_id

    return is_id(name) and any(read_item(api.http, f"/api/v1/{kind}", name) for kind in ("jobs", "schedules"))


def _confirm_several(chosen: Sequence[OpenWork], days: Sequence[str]) -> None:
    """At a terminal, ask before closing the work of several regions, customers or times of one day."""
    from stage5_ops.automation.open_work.model import is_for_day
    from stage5_ops.automation.open_work.terminal import describe_work

    has_several = any(sum(is_for_day(work, day) for work in chosen) > 1 for day in days)
    if has_several and sys.stdin.isatty():
        for work in chosen:
            print_note(describe_work(work, chosen))
        click.confirm("Close all of these? To choose among them, add -p NAME=VALUE", abort=True, err=True)


def _open_work_of(api: JobApi, job_id: str) -> list[OpenWork]:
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


def _work_of_run(api: JobApi, name: str) -> list[OpenWork]:
    """The run may have been deleted, so its job is taken from its name. Raises NotFound."""
    from stage5_ops.automation.open_work.terminal import MOST_NAMED, describe_work
    from stage5_ops.base.scheduled_ids import without_times

    job_id = without_times(name).partition("#")[0]
    of_job = _open_work_of(api, job_id) or _open_work_of(api, _job_of(api, name))
    if found := [work for work in of_job if any(name in run.values() for run in (work["run"], work["running"]) if run)]:
        return found
    if "#" in name and not (of_job or _is_known(api, name, job_id)):
        raise api.no_such_job(job_id)
    # The day of a manual run is not listed, because no schedule has asked for it.
    unlisted = _work_to_close(api, name)
    if unlisted["work"] and unlisted["work"]["workId"] not in [work["workId"] for work in of_job]:
        return [unlisted["work"]]
    if unlisted["refusal"]:
        raise NotFound(f"{name} has no open work, because {unlisted['refusal']}")
    if of_job:
        listed = ", ".join(map(describe_work, of_job[:MOST_NAMED]))
        raise NotFound(f"{name} is not the newest failed run of any open work. These are: {listed}")
    if not _is_known(api, name, job_id):
        raise api.no_such_job(job_id)
    manual = f". To close the day of a manual run, name that run, like {job_id}#12" if name == job_id else ""
    raise NotFound(f"{name} has no open work. `dts status` lists what is open{manual}")


def _work_to_close(api: JobApi, name: str) -> Mapping[str, Any]:
    """Return the `work` that `dts cancel --close` would close for this run, or its `refusal`.

    Both can be empty. Raises NotFound if no run has this number.
    """
    from dts_tools.cli.run_names import id_of, is_id
    from dts_tools.cli.undone_days import ask_if_cancelled

    run_id = id_of(api.connection, name)
    if is_id(run_id) and (runs := ask_if_cancelled(api.http, [run_id])["runs"]):
        return cast("Mapping[str, Any]", runs[0])
    return {"work": None, "refusal": ""}


def _is_known(api: JobApi, name: str, job_id: str) -> bool:
    """Return whether the name is that of a run, or its job exists or has left records."""
    from dts_tools.cli.run_names import is_id
    from stage5_ops.automation.open_work.terminal import ask_open_work

    if _is_job_or_schedule(api, job_id) or _read_run(api, name):
        return True
    return is_id(job_id) and bool(ask_open_work(api.http, [("job", job_id)]).get("hasRecords"))


def _job_of(api: JobApi, run_id: str) -> str:
    run = _read_run(api, run_id)
    return str(run["job"]["jobId"]) if run and run.get("job") else ""


def _read_run(api: JobApi, run_id: str) -> Document | None:
    from dts_client.resources import read_item
    from dts_tools.cli.run_names import is_id

    if not is_id(run_id):
        return None
    return read_item(api.http, "/api/v1/tasks", run_id) or read_item(api.http, "/api/v1/workflows", run_id)
