"""Reads how the runs of a cell have ended: their errors, and the last lines of their output."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from common.domain.errors import DtsError
from common.domain.task import Task
from common.features.queries.answers import TaskDocument
from common.features.queries.documents import task_document
from common.service.tasks import TaskService
from common.text.terminal import render_plain
from stage5_ops.automation.open_work.days.model import NOT_DONE, DayWork
from stage5_ops.automation.open_work.model import WorkRun
from stage5_ops.base.step_names import step_label
from stage5_ops.history.runs.cause import find_cause

LAST_LINES = 8
LAST_BYTES = 4096
MOST_READ = 24
"""How many runs of one cell are read. The others have only their links."""
FEW_PIECES = 3
"""In a cell with more, only the work that is not done shows its output."""


@dataclass(frozen=True, slots=True)
class RunEnd:
    """The task of a run, or the task of a workflow that failed first."""

    task: TaskDocument
    last_lines: str
    step: str = ""


def read_ends(service: TaskService, pieces: Sequence[DayWork]) -> dict[str, RunEnd]:
    """Return the end of each piece's newest run by the id of its work, if the caller can read that run."""
    ended = [work for work in pieces if work["runs"] and work["state"] != "running"]
    wanted = [work for work in ended if work["state"] in NOT_DONE or len(pieces) <= FEW_PIECES]
    ends = {}
    for work in wanted[:MOST_READ]:
        with suppress(DtsError):
            if end := _read_end(service, work["runs"][0]):
                ends[work["workId"]] = end
    return ends


def _read_end(service: TaskService, run: WorkRun) -> RunEnd | None:
    if "taskId" in run:
        task = service.get(run["taskId"])
        # After its retention, another run may have got the same id.
        is_same = task and (task.job.number if task.job else None) == run["number"]
        return RunEnd(task_document(task), _last_lines(service, task)) if task and is_same else None
    workflow = service.workflow_steps(run["workflowId"])
    cause = find_cause(workflow["steps"] if workflow else [], service.workflow_steps, lambda _: None, step_label)
    if cause and (task := service.get(cause.task_id)):
        return RunEnd(task_document(task), _last_lines(service, task), cause.step)
    return None


def _last_lines(service: TaskService, task: Task) -> str:
    """Return the end of a task's output as plain text. Its agent has masked the secrets."""
    text = ""
    if task.attempt:
        with suppress(DtsError):
            text = service.read_log(task.task_id, task.attempt, -LAST_BYTES, LAST_BYTES + 1).read_as("").text
    # The log can arrive after the result, and can be deleted before it.
    if not text and task.result:
        text = task.result.output[-LAST_BYTES:]
    return "\n".join(render_plain(text).rstrip().split("\n")[-LAST_LINES:])
