"""`dts job pause` and `dts job resume`."""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, cast

import click

from dts_tools.cli.errors import NotFound
from dts_tools.cli.options import NOTE, api_option, json_option
from dts_tools.output.console import print_json, print_note
from stage5_ops.automation.jobs.cli.completion import job_ids
from stage5_ops.automation.pause_records.documents import PATH, NewPause, Resumed

if TYPE_CHECKING:
    from stage5_ops.automation.jobs.cli.connection import JobApi


@click.command(short_help="Pause jobs, now or for a planned period.")
@click.argument("jobs", metavar="JOB...", nargs=-1, required=True, shell_complete=job_ids)
@click.option("--reason", required=True, type=NOTE, help="Why. `dts status` and the console show it.")
@click.option("--from", "start", metavar="TIME", help="Begin at this time, like 2027-01-07T22:00Z. Default: now.")
@click.option("--until", "end", metavar="TIME", help="Resume automatically at this time.")
@json_option
@api_option
@click.pass_context
def pause(
    ctx: click.Context, *, jobs: Sequence[str], reason: str, start: str | None, end: str | None, as_json: bool
) -> None:
    """Stop the schedules of jobs, their following and their webhooks. Earlier pauses stay as they are.

    A paused job still runs by hand, and as a step of a workflow. JOB can also be a schedule without a job.
    `dts status` lists the pauses, and `dts docs days#pause-jobs` is the manual.

    \b
    Examples:
      dts job pause campaign --reason retired
      dts job pause $(dts job list --containing pg-main | cut -f1) --reason 'database upgrade'
      dts job pause etl report --reason 'database upgrade' --from 2027-01-07T22:00+08:00 --until 2027-01-08T04:00+08:00

    \b
    Exit codes: 0 paused or planned · 2 an unknown job or an invalid time · 4 not allowed · 5 no server
    """
    from stage5_ops.automation.jobs.cli.connection import open_jobs
    from stage5_ops.automation.pause_records.terminal import note_pauses

    if any("*" in job for job in jobs):
        example = "dts job pause $(dts job list | cut -f1 | grep '^web-') --reason TEXT"
        raise click.UsageError(f"JOB is an id, not a pattern. To pause many jobs, write for example: {example}")
    with open_jobs(ctx) as api:
        answer = cast(NewPause, _send(api, PATH, {"jobs": jobs, "reason": reason, "startsAt": start, "endsAt": end}))
    if as_json:
        print_json(answer)
        return
    note_pauses([answer])
    _note_warnings(answer["warnings"])


@click.command(short_help="End a pause, or call off a planned one.")
@click.argument("jobs", metavar="[JOB...]", nargs=-1, shell_complete=job_ids)
@click.option("--pause", "pause_id", metavar="ID", help="The pause to end. `dts status` shows the ids.")
@json_option
@api_option
@click.pass_context
def resume(ctx: click.Context, jobs: Sequence[str], pause_id: str | None, as_json: bool) -> None:
    """End one pause, for all its jobs or for those that you name. Their other pauses stay.

    --pause is needed if the jobs have several pauses, and for one that has not begun.
    It shows all open work of the jobs, also from before the pause. At a terminal, it asks whether to run that.

    \b
    Examples:
      dts job resume report
      dts job resume --pause 3f9a61c07e

    \b
    Exit codes: 0 ended · 2 an unknown job, or several pauses · 3 no such pause · 4 not allowed · 5 no server
    """
    from dts_client.resources import condition
    from dts_tools.cli.open_retry import print_plan, read_plan
    from stage5_ops.automation.jobs.cli.connection import open_jobs
    from stage5_ops.automation.jobs.cli.left_out import offer_left_out, offer_repair

    body = {"jobs": jobs, **condition("pauseId", pause_id, "--pause")}
    if not (jobs or pause_id):
        raise click.UsageError("name jobs, or a pause with --pause ID. `dts status` lists the pauses.")
    with open_jobs(ctx) as api:
        answer = cast(Resumed, _send(api, f"{PATH}/resume", body))
        if as_json:
            print_json(answer)
        else:
            _note_resumed(answer)
            owing = answer.get("openWork") or answer["leftOut"]
            try:
                # Without jobs, the plan would have all open work.
                if plan := read_plan(api.connection, owing) if owing else None:
                    print_plan(plan, owing)
            finally:
                # Above a long plan, nobody would see that it is not complete.
                _note_warnings(answer["warnings"])
            if plan:
                offer_repair(api.connection, plan, owing)
            if choices := answer.get("leftOutWork"):
                offer_left_out(api.connection, choices)
        if not answer["pause"]:
            missing = "such pause" if pause_id else "active pause of these jobs"
            raise NotFound(f"nothing was resumed: there is no {missing}. `dts status` lists the pauses")


def _note_resumed(answer: Resumed) -> None:
    from stage5_ops.automation.pause_records.texts import some_names

    if ended := answer["pause"]:
        done = "has ended" if ended["state"] == "active" else "is called off"
        title = f"The pause {ended['reason']!r}" if ended["reason"] else "The pause"
        print_note(f"{title} {done} for {some_names(ended['jobs'] or ended['schedules'])}.")


def _note_warnings(warnings: Sequence[str]) -> None:
    for warning in warnings:
        print_note(f"warning: {warning}")


def _send(api: JobApi, path: str, body: Mapping[str, Any]) -> Mapping[str, Any]:
    from dts_client.http import Refused

    try:
        return api.http.ask("POST", path, dict(body), again=False)
    except Refused as refused:
        if refused.code != "NOT_FOUND":
            raise
        raise click.UsageError("this API can't pause jobs: that needs `dts server` or stage 5.") from None
