"""`dts cancel`: ends runs."""

from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

import click

from common.domain.errors import DtsError
from common.domain.status import Answer, Status
from dts_tools.cli.options import NOTE, RUN, json_option, tasks_option
from dts_tools.cli.task_actions import BY, Outcome, change_runs, outcomes_of, print_outcomes
from dts_tools.output.exit_codes import ExitCode

if TYPE_CHECKING:
    from common.features.workflows.answers import StepDocument
    from dts_tools.cli.connection import TaskConnection

_LONGEST_NOTE = 500
_MOST_READ = 20
"""How many running steps of a cancelled workflow are checked for an unreachable agent."""
_CANCELLED = {
    "OK": (ExitCode.OK, "cancelled"),
    "REQUESTED": (ExitCode.OK, "requested: its agent is stopping it"),
    "SAME": (ExitCode.OK, "requested before"),
    "TERMINAL": (ExitCode.REFUSED, "refused: it has ended already"),
    "NOT_FOUND": (ExitCode.NOT_FOUND, "not found"),
}


@click.command(short_help="Cancel runs that wait or are running.")
@click.argument("task_ids", metavar="RUN...", nargs=-1, required=True, type=RUN)
@click.option("--always", is_flag=True, help="Also cancel the steps with `when: always`.")
@click.option(
    "--close",
    "note",
    metavar="NOTE",
    type=NOTE,
    help="After the cancel, close the day of this run with this note, so that it does not run again.",
)
@json_option
@tasks_option
@click.pass_context
def cancel(
    ctx: click.Context, task_ids: Sequence[str], always: bool, note: str | None, as_json: bool, redis_url: str | None
) -> None:
    """Cancel runs that are waiting or running.

    Use this when you started something by mistake, or when a run hangs. A waiting task is cancelled immediately. A
    running task is stopped by its agent shortly afterwards.

    \b
    Examples:
      dts cancel 01JC5W3N8Q0000000000000000
      dts cancel release#42
      dts cancel payout#7 --close 'paid at the bank'
      dts list --status PENDING | cut -f1 | xargs -r dts cancel

    Steps with `when: always`, such as a clean-up, still run. To end those too, cancel the run a second time or use
    --always.

    If a task has submitted other tasks, those are cancelled with it, even if the task itself has already ended.

    For some scheduled jobs, dts tracks whether each day's work is done (see `dts job days`). If you cancel a
    scheduled run of such a job, its day is listed as not done until you run that day again or close it. --close also
    closes the day of a manual run, and that of a run that has already failed.

    \b
    Exit codes: 0 cancelled or requested · 3 not found · 4 it had ended · 5 no server
      With --close, 4 means that nothing was closed. With several runs, the highest code.
    """
    from dts_tools.cli.connection import open_tasks
    from dts_tools.cli.undone_days import close_days, report_undone_days

    if note is not None and not 0 < len(note.strip()) <= _LONGEST_NOTE:
        raise click.UsageError(f"--close takes a text of 1 to {_LONGEST_NOTE} characters.")
    with open_tasks(ctx, redis_url) as connection:
        tasks, workflow = (
            partial(_cancel_tasks, connection, as_json=as_json),
            partial(_cancel_workflow, connection, always=always),
        )
        outcomes = list(change_runs(connection, task_ids, tasks, workflow))
        if note:
            outcomes = list(map(_accept_ended, outcomes))
        code = print_outcomes(outcomes, as_json=as_json)
        if note:
            # Also close the day of a run that has failed just before the cancel.
            run_ids = [outcome.id for outcome in outcomes if outcome.answer is not Answer.NOT_FOUND]
            code = max(code, close_days(connection.http, run_ids, note))
        elif connection.api:  # Without a server, the routes would have to be loaded first.
            report_undone_days(connection.http, [outcome.id for outcome in outcomes if not outcome.code])
        ctx.exit(code)


def _accept_ended(outcome: Outcome) -> Outcome:
    """With --close, a run that has ended is no failure, because its day can still be closed."""
    if outcome.answer is not Answer.TERMINAL:
        return outcome
    return outcome._replace(code=ExitCode.OK, text=outcome.text.removeprefix("refused: "))


def _cancel_tasks(connection: TaskConnection, task_ids: Sequence[str], *, as_json: bool) -> list[Outcome]:
    answers, reasons = connection.tasks.cancel(task_ids, BY), {}
    with suppress(DtsError):  # These reads only improve the texts.
        for task_id, answer in zip(task_ids, answers, strict=True):
            task = connection.tasks.get(task_id) if answer in ("REQUESTED", "SAME") and not as_json else None
            if task and task.unreachable_since:
                reasons[task_id] = f"requested, but {_out_of_reach('it', task.agent)}"
            elif task and answer == "REQUESTED" and task.status in ("SUCCESS", "FAILED") and not task.cancel_requested:
                reasons[task_id] = "requested: it has ended, and its descendants are being cancelled"
    return outcomes_of(task_ids, answers, _CANCELLED, reasons)


def _cancel_workflow(connection: TaskConnection, workflow_id: str, *, always: bool) -> Outcome:
    from dts_tools.cli.steps import read_steps

    found = read_steps(connection, workflow_id)
    if not Status(found["status"]).final:
        answer = connection.tasks.cancel_workflow(workflow_id, BY, "" if always or found["cancelled"] else "always")
        text = "is cancelled." + (" Running tasks are stopped by their agents." if answer is Answer.REQUESTED else "")
        if waiting := _waiting_step(connection, found["steps"]):
            text = f"is cancelled, but {waiting}."
        if not (always or found["cancelled"]):
            _note_clean_ups(connection, workflow_id, found["steps"])
    elif found.get("inFamily"):
        connection.tasks.cancel_workflow(workflow_id, BY, "")
        answer, text = Answer.REQUESTED, "has ended. Any unfinished descendants of its tasks are being cancelled."
    else:
        answer, text = Answer.TERMINAL, f"has ended already: {found['status']}"
    return Outcome.of_workflow(workflow_id, answer, f"{workflow_id} {text}")


def _note_clean_ups(connection: TaskConnection, workflow_id: str, steps: Sequence[StepDocument]) -> None:
    """The run ends only after them, and in a full store they can't end."""
    from dts_tools.cli.steps import read_steps
    from dts_tools.output.console import print_note

    if any(map(_is_due_clean_up, steps)):
        # The cancel also ends the clean-ups of a run in which nothing has started.
        with suppress(DtsError):
            steps = read_steps(connection, workflow_id)["steps"]
    if names := [step["name"] for step in steps if _is_due_clean_up(step)]:
        print_note(f"Its clean-up still runs: {', '.join(names)}. To stop that too, repeat `dts cancel {workflow_id}`.")


def _is_due_clean_up(step: StepDocument) -> bool:
    """Return whether this is a clean-up that has not ended, and needs no further approval."""
    is_allowed = step.get("approval", "approved") == "approved"
    return step["when"] == "always" and is_allowed and not Status(step["status"]).final


def _waiting_step(connection: TaskConnection, steps: Sequence[StepDocument]) -> str:
    """Return why one of these steps can't be stopped now, or ''."""
    listed = [task for step in steps for task in step.get("tasks") or [step]]
    running = [step for step in listed if step.get("status") == "RUNNING" and step.get("agent")]
    with suppress(DtsError):  # These reads only improve the text.
        for step in running[:_MOST_READ]:
            task = connection.tasks.get(step["taskId"])
            if task and task.unreachable_since:
                return _out_of_reach(f"its step {step['name']}", task.agent)
    return ""


def _out_of_reach(what: str, agent: str) -> str:
    return f"no agent can stop {what} now. If it has certainly ended, run `dts agent lost {agent}`"
