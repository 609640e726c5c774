"""The cause of a failed run, for the headline of its page and for its message."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from common.domain.status import Status
from common.domain.task import Task
from common.features.workflows.answers import StepDocument, WorkflowDocument
from common.features.workflows.steps import failure_path, label
from common.text.error_line import error_line


@dataclass(frozen=True, slots=True)
class FailureCause:
    """The task that failed first. It can be in a child run."""

    task_id: str
    step: str
    """The steps that lead to the task, like `deploy / install (web2)`."""
    error: str
    line: str


def find_cause(
    steps: Sequence[StepDocument],
    read_child: Callable[[str], WorkflowDocument | None],
    read_task: Callable[[str], Task | None],
    label_of: Callable[[StepDocument], str] = label,
) -> FailureCause | None:
    """Return the cause of the first failure among these steps, or None if none has failed."""
    if not (path := failure_path(steps, read_child)):
        return None
    task_id, error = path[-1]["taskId"], path[-1]["error"] or ""
    return FailureCause(task_id, " / ".join(map(label_of, path)), error, failure_line(read_task(task_id)))


def failure_line(task: Task | None) -> str:
    """Return the `error_line` of a failed task's output. Its agent has masked its secrets.

    The line comes from the result, which is stored together with the status. The log can arrive later.
    """
    return error_line(task.result.output) if task and task.result and task.status is Status.FAILED else ""
