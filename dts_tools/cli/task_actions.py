"""The shared parts of `dts cancel` and `dts retry`."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from common.domain.errors import CorruptTask, QueueFull, Rejected
from common.domain.status import Answer
from dts_tools.cli.errors import NotFound, print_error, report_error
from dts_tools.output.console import print_json, print_note, print_table
from dts_tools.output.exit_codes import ExitCode

if TYPE_CHECKING:
    from dts_tools.cli.connection import TaskConnection
    from dts_tools.cli.run_names import FoundRun

BY = "cli"
"""The name of the CLI in a task's history."""
NAMED = 5
"""How many tasks a note names."""


class Outcome(NamedTuple):
    """What has happened to one task or workflow."""

    id: str
    answer: Answer
    code: ExitCode
    text: str
    is_workflow: bool = False

    @classmethod
    def of_workflow(cls, workflow_id: str, answer: Answer, text: str) -> Outcome:
        code = ExitCode.OK if answer.done or answer is Answer.REQUESTED else ExitCode.REFUSED
        return cls(workflow_id, answer, code, text, is_workflow=True)


def outcomes_of(
    ids: Sequence[str],
    answers: Sequence[Answer],
    meanings: Mapping[str, tuple[ExitCode, str]],
    reasons: Mapping[str, str],
) -> list[Outcome]:
    """Return the outcomes of tasks. `reasons` has more exact texts for some ids."""
    return [
        Outcome(task_id, answer, meanings[answer][0], reasons.get(task_id, meanings[answer][1]))
        for task_id, answer in zip(ids, answers, strict=True)
    ]


def change_runs(
    connection: TaskConnection,
    names: Sequence[str],
    change_tasks: Callable[[Sequence[str]], list[Outcome]],
    change_workflow: Callable[[str], Outcome],
    sort_workflows: Callable[[Sequence[str]], Sequence[str]] = list,
) -> Iterator[Outcome]:
    """Change each run once. Raises NotFound for a wrong number like release#42, before anything is changed."""
    from dts_tools.cli.run_names import (
        exact_run,
        note_same_id,
        run_to_change,
        tasks_of,
    )

    runs = _first_guess(connection, names)
    others = [run for run in runs if not run.is_task]
    task_ids, missing = [run.id for run in runs if run.is_task], 0
    for outcome in change_tasks(task_ids) if task_ids else ():
        run = None
        if outcome.answer is Answer.NOT_FOUND:
            try:
                run = run_to_change(connection, outcome.id) if missing < NAMED else exact_run(connection, outcome.id)
            except NotFound as error:
                missing += 1
                error.show()
        elif len(names) == 1:
            note_same_id(connection, names[0])
        if run and not run.is_task:
            others.append(run)
        else:
            yield outcome
    others = list({run.id: run for run in others}.values())
    workflow_ids = list(sort_workflows([run.id for run in others if run.is_workflow]))
    for run in others:
        if run.is_workflow:
            yield _unless_refused(change_workflow, workflow_ids.pop(0))
        else:
            tasks = change_tasks([task["taskId"] for task in tasks_of(connection, run)])
            yield from [outcome for outcome in tasks if not outcome.code] or tasks


def _first_guess(connection: TaskConnection, names: Sequence[str]) -> list[FoundRun]:
    from dts_tools.cli.run_names import FoundRun, exact_run, is_id, only_workflows, run_to_change

    # Ids are sent as tasks first, because one request takes hundreds of them.
    runs = [
        FoundRun(name) if is_id(name) and not only_workflows() else run_to_change(connection, name) for name in names
    ]
    if len(runs) == 1 and runs[0].is_task:
        # That request fails for the id of a workflow while the archive is away.
        with suppress(NotFound, CorruptTask):
            runs = [exact_run(connection, runs[0].id) or runs[0]]
    return runs


def _unless_refused(change: Callable[[str], Outcome], workflow_id: str) -> Outcome:
    """One refusal must not stop the other runs, or hide what has happened to them."""
    try:
        return change(workflow_id)
    except (Rejected, QueueFull) as error:
        return Outcome(workflow_id, Answer.CONFLICT, report_error(error), "", is_workflow=True)


def print_outcomes(outcomes: Sequence[Outcome], *, as_json: bool, waits: bool = False) -> ExitCode:
    """Print the outcomes, and return the exit code. If the command `waits`, stdout is left to the runs."""
    if as_json and not waits:
        print_json([{"workflowId" if run.is_workflow else "taskId": run.id, "answer": run.answer} for run in outcomes])
    elif not waits and (rows := [(run.id, run.text) for run in outcomes if not run.is_workflow]):
        print_table(("task id", "answer"), rows)
    for run in outcomes:
        if run.text and (run.is_workflow or waits):
            (print_error if run.code else print_note)(run.text if run.is_workflow else f"{run.id}: {run.text}")
    if left := sum(run.answer == "FULL" for run in outcomes):
        print_note(
            f"Not retried: {left} of {len(outcomes)} tasks, because too many would wait (DTS_PENDING_BOUND, or the "
            "quota maxWaiting). Repeat this for them when fewer wait. A workflow above three quarters of the bound "
            "never fits; retry it by its own id."
        )
        return ExitCode.FAILED
    return max(run.code for run in outcomes)


def first_names(names: Sequence[str]) -> str:
    """Return a text like "a, b, c, d, e and 3 more"."""
    return ", ".join(names[:NAMED]) + (f" and {len(names) - NAMED} more" if len(names) > NAMED else "")
