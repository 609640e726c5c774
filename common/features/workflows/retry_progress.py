"""Finds out whether a manual retry drops the progress of a step, so that users can be warned."""

from collections.abc import Callable, Iterable
from itertools import islice

from common.features.workflows.answers import StepDocument
from common.text.phrases import phrase

AFRESH = phrase(
    "retry-afresh", "A manual retry starts from the beginning: it does not get the progress of earlier attempts."
)
CHILDREN_READ = 5
"""How many child runs of a workflow are searched. Each takes a request."""


def drops_progress(tasks: Iterable[StepDocument], tasks_of: Callable[[str], Iterable[StepDocument]]) -> bool:
    """Return whether a failed or cancelled one of these tasks has progress, or one in their child runs."""
    retried = [task for task in tasks if task["status"] in ("FAILED", "CANCELLED")]
    if any(task.get("progress") for task in retried):
        return True
    children = islice((task["child"] for task in retried if task.get("child")), CHILDREN_READ)
    return any(drops_progress(tasks_of(child), tasks_of) for child in children)
