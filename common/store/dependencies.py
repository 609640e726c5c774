"""The results of the tasks that another task needs. An agent gets them together with the permission to start.

They are sent as one more field of the task's hash. That field is never stored.
"""

import json
from base64 import b64decode, b64encode
from collections.abc import Iterable

from common.domain.ids import name_of
from common.domain.output import truncation_marker
from common.domain.status import Status
from common.domain.task import DependencyResult
from common.features import store_hooks
from common.text.phrases import phrase

DEPENDENCY_RESULTS_FIELD = "ended:needs"


def mark_if_truncated(end: bytes, size: int) -> bytes:
    """Return `end`, the last bytes of an output of `size` bytes, with a mark if it is not the whole output.

    The mark replaces the first line, which may be cut, and says how many bytes are missing.
    """
    if len(end) >= size:
        return end
    _first_line, _, whole_lines = end.partition(b"\n")
    kept = whole_lines or end
    marker = truncation_marker(size - len(kept))
    return marker.lstrip().encode() + kept


def encode_dependency_results(ended: Iterable[DependencyResult]) -> str:
    """Convert the results of needed tasks to JSON, which can be sent to another process."""
    rows = [[result.name, result.status, result.exit_code, b64encode(result.output).decode()] for result in ended]
    return json.dumps(rows)


def decode_dependency_results(text: str) -> list[DependencyResult]:
    """Read what `encode_dependency_results` wrote."""
    return [
        DependencyResult(name, Status(status), exit_code, b64decode(output))
        for name, status, exit_code, output in json.loads(text)
    ]


def describe_dependency_wait(task_id: str, workflow_id: str, *, behind: str = "") -> str:
    """Return the reason to show for a task that waits for the task `task_id`.

    If `task_id` is empty, the task waits for the run `behind`, or else for a slot in its group.
    """
    if behind and not task_id:
        return phrase("behind", "waits for the run {}, so that the two don't overlap", behind)
    if not task_id:
        return phrase("at-once", "waits for its turn among the tasks of its step (atOnce)")
    return phrase("needs", "needs {}", name_of(task_id, workflow_id))


def describe_limit_wait(key: str) -> str:
    """Return the reason to show for a task that waits for a slot of the limit `key`."""
    return phrase("limit", "waits for the limit {}", store_hooks.without_project_prefix(key))
