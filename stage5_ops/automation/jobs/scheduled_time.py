"""Finds commands that rely on TASK_SCHEDULED_AT, which only the runs of a schedule have."""

from common.domain.task import TaskSpec
from common.features.admission.variable_mistakes import relies_on
from common.features.schedules.runs import SCHEDULED_AT
from common.text.syntax.variable_reads import Read


def relies_on_scheduled_time(task: TaskSpec) -> bool:
    """Return whether the task's `content` reads the variable, and would go on with an empty value."""
    return relies_on(task, SCHEDULED_AT, except_by=Read.REQUIRED)
