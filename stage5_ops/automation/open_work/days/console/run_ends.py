"""Reads how the runs of a cell have ended: their errors, and the last lines of their output. Internal."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from common.domain.errors import DtsError
from common.features.queries.answers import TaskDocument
from common.features.queries.documents import task_document
from common.service.tasks import TaskService
from common.text.terminal import render_plain
from stage5_ops.automation.open_work.days.model import NOT_DONE, DayWork
from stage5_ops.automation.open_work.model import WorkRun
from stage5_ops.base.step_names import step_label
from stage5_ops.history.runs.cause import find_cause

LAST_LINES = 8
LAST_CHARACTERS = 2000
MOST_READ = 24
"""How many runs of one cell are read. The others have only their links."""
FEW_PIECES = 3
"""In a cell with more, only the work that is not done shows its output."""


@dataclass(frozen=True, slots=True)
class RunEnd:
    """The task of a run, or the task of a workflow that failed first."""

    task: TaskDocument
    step: str = ""

    @property
    def last_lines(self) -> str:
        """They come from the task's result, in which its agent has masked the secrets."""
        text = render_plain((self.task["result"] or "")[-8 * LAST_CHARACTERS :]).rstrip()
        return "\n".join(text.split("\n")[-LAST_LINES:])[-LAST_CHARACTERS:]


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
        return RunEnd(task_document(task)) if task and is_same else None
    workflow = service.workflow_steps(run["workflowId"])
    cause = workflow and find_cause(workflow["steps"], service.workflow_steps, lambda _: None, step_label)
    if cause and (task := service.get(cause.task_id)):
        return RunEnd(task_document(task), cause.step)
    return None
