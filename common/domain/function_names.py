"""Recognizes the name of a Python function that was given as a shell command. Internal."""

import re

from common.domain.phrases import phrase
from common.domain.task import TaskSpec
from common.domain.workflows.workflow import Workflow

_FUNCTION = re.compile(r"[^\W\d][\w.]{0,200}:[^\W\d][\w.]{0,200}")


def function_warning(task: TaskSpec, option: str = "`type: CALL`") -> str:
    """Return a warning if the task's shell command looks like MODULE:FUNCTION; otherwise ''."""
    if task.type != "SHELL" or not isinstance(task.content, str) or not _FUNCTION.fullmatch(task.content.strip()):
        return ""
    english = "{} will run as a shell command. If it is a Python function, add {}"
    return phrase("job.function", english, task.content.strip(), option)


def tasks_by_path(task: TaskSpec | None, workflow: Workflow | None) -> dict[tuple[str, ...], TaskSpec]:
    """Return the tasks of a job or schedule by their paths in its document."""
    if workflow:
        return {("workflow", "tasks", name): one for name, one in workflow.tasks.items()}
    return {("task",): task} if task else {}
