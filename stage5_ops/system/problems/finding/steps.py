"""The steps of workflows that no task-manager resolves."""

from collections.abc import Iterator

from common.domain.status import Status
from common.text.phrases import phrase
from stage5_ops.automation.jobs.flows.store import StepStore
from stage5_ops.base.problems import Problem, ProblemKind
from stage5_ops.base.runs import RunRef
from stage5_ops.system.problems.finding.survey import Survey, listed
from stage5_ops.system.problems.finding.waiting import MOST_RUNS

STUCK_AFTER = 60.0
"""Seconds that steps may wait while no task-manager takes any. A long queue that moves is no problem."""


def stuck_steps(survey: Survey) -> Iterator[Problem]:
    """Yield one problem for all of them."""
    if survey.halt:
        yield from survey.reported(ProblemKind.STEPS_STUCK)
        return
    ids = StepStore(survey.store).due_before(survey.now - STUCK_AFTER, MOST_RUNS)
    steps = [task for task in survey.store.summaries(ids) if task.status is Status.PENDING] if ids else []
    if not steps:
        return
    runs = tuple(dict.fromkeys(RunRef("workflow", step.workflow) for step in steps))
    survey.explained.update(run.member for run in runs)
    names = listed([step.task_id for step in steps])
    summary = phrase("found.steps", "Steps have waited for a task-manager for over a minute: {}.", names)
    advice = phrase("found.steps-do", "Read the log of the server or of the task-managers, then restart them.")
    yield Problem(ProblemKind.STEPS_STUCK, "", summary, advice, runs=runs)
