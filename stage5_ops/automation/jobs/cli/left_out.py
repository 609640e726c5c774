"""Offers the open work of jobs after `dts job resume` and `dts schedule resume`."""

import sys
from collections.abc import Sequence

import click

from common.text.formatting import plural
from dts_client.json_types import Document
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.open_retry import print_plan, read_plan, start_plan
from dts_tools.output.console import print_note
from stage5_ops.automation.open_work.model import declinable_work
from stage5_ops.automation.open_work.terminal import PATH as OPEN_WORK


def offer_left_out(connection: TaskConnection, left_out_work: Sequence[str]) -> None:
    """Show and offer the plan for the `leftOutWork` of a resumed schedule, with the other open work of its job."""
    jobs = sorted({choice.partition("/")[0] for choice in left_out_work})
    plan = read_plan(connection, jobs, left_out_work)
    print_plan(plan, jobs)
    offer_repair(connection, plan, jobs, left_out_work)


def offer_repair(connection: TaskConnection, plan: Document, jobs: Sequence[str], chosen: Sequence[str] = ()) -> None:
    """At a terminal, ask whether to start the plan for these jobs, or to close what pauses have left out.

    `chosen` is the work in the plan that the pause of a schedule has left out.
    """
    left_out = declinable_work(plan)
    for work in plan["runs"]:
        if f"{work['jobId']}/{work['workId']}" in chosen:
            left_out.setdefault(work["jobId"], []).append(work["workId"])
    choices = [choice for choice, applies in (("run", plan["runs"]), ("close", left_out)) if applies]
    if not choices:
        return
    # dts can't know which of the jobs need the results of others.
    one_at_a_time = len(jobs) > 1
    answer = _ask([*choices, "later"])
    if answer == "run":
        start_plan(connection, plan, one_at_a_time=one_at_a_time)
    elif answer == "close":
        closed = 0
        for job_id, work_ids in left_out.items():
            body = {"jobId": job_id, "workIds": work_ids, "note": "Not needed after the pause"}
            closed += len(connection.http.ask("POST", f"{OPEN_WORK}/close", body, again=False)["closed"])
        print_note(f"Closed the work of {plural(closed, 'run')}.")
    else:
        print_note("Nothing was started, and the work stays open. `dts job close JOB --note TEXT` closes it.")
        order = " --one-at-a-time" if one_at_a_time else ""
        also = " --also schedule-paused" if chosen else ""
        print_note(f"To run it: dts retry --open {' '.join(jobs)}{order}{also}")


def _ask(choices: Sequence[str]) -> str:
    if not sys.stdin.isatty():
        return "later"
    if "close" in choices:
        print_note("`close` closes only the runs that were due during a pause.")
    # Enter alone must neither start work nor give it up.
    question = "What should happen to this work?"
    return str(click.prompt(question, type=click.Choice(choices), default="later", err=True))
