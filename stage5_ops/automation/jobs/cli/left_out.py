"""Offers the work that a pause has left out, after `dts job resume`. Internal."""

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


def show_left_out(connection: TaskConnection, jobs: Sequence[str]) -> Document | None:
    """Print and return the plan for these jobs, if they have left-out work."""
    # Without jobs, the plan would have all open work.
    if not jobs:
        return None
    plan = read_plan(connection, jobs)
    count = sum(map(len, declinable_work(plan).values()))
    if not count:
        return None
    print_note(f"This plan has {plural(count, 'dated run')} that the pause has left out:")
    print_plan(plan)
    return plan


def offer_left_out(connection: TaskConnection, plan: Document) -> None:
    """At a terminal, ask whether to start the plan, or to close its left-out work."""
    left_out = declinable_work(plan)
    answer = _ask(["run", "close", "later"] if plan["runs"] else ["close", "later"])
    if answer == "run":
        start_plan(connection, plan, one_at_a_time=False)
    elif answer == "close":
        closed = 0
        for job_id, work_ids in left_out.items():
            body = {"jobId": job_id, "workIds": work_ids, "note": "Not needed after the pause"}
            closed += len(connection.http.ask("POST", f"{OPEN_WORK}/close", body, again=False)["closed"])
        print_note(f"Closed the work of {plural(closed, 'run')}.")
    else:
        print_note("Nothing was started, and the work stays open. `dts job close JOB --note TEXT` closes it.")
        print_note(f"To run it: dts retry --open {' '.join(left_out)}")


def _ask(choices: Sequence[str]) -> str:
    if not sys.stdin.isatty():
        return "later"
    # Enter alone must neither start work nor give it up.
    question = "What should happen to the work that was due during the pause?"
    return str(click.prompt(question, type=click.Choice(choices), default="later", err=True))
