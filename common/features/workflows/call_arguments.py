"""Checks the arguments of CALL tasks in the models that programs pass to the client."""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from common.domain.task_limits import CALL
from dts_client.arguments import check_arguments

if TYPE_CHECKING:
    from common.domain.task import TaskSpec


def check_calls(tasks: Iterable[TaskSpec | None]) -> None:
    """Raise InvalidTask if JSON would change an argument of one of these tasks. The models take any Python value."""
    for task in tasks:
        if task and task.type == CALL:
            check_arguments(task.args, task.kwargs)
