"""How the tasks ended that another task needs: an agent gets this together with the permission to start.

It travels as one more field of the task's hash, which is never stored.
"""

import json
from base64 import b64decode, b64encode
from collections.abc import Iterable

from common.domain.output import truncation_marker
from common.domain.phrases import phrase
from common.domain.status import Status
from common.domain.task import DependencyResult
from common.domain.workflows.expansion import name_of

ENDED = "ended:needs"
"""The name of that field."""


def marked_end(end: bytes, size: int) -> bytes:
    """Return the end of an output of `size` bytes. If it is not all, a mark takes the place of its first, cut line."""
    if len(end) >= size:
        return end
    lines = end.partition(b"\n")[2] or end
    return truncation_marker(size - len(lines)).lstrip().encode() + lines


def encode_dependency_results(ended: Iterable[DependencyResult]) -> str:
    """Convert it to JSON, which may go to another process."""
    return json.dumps([[one.name, one.status, one.exit_code, b64encode(one.output).decode()] for one in ended])


def decode_dependency_results(text: str) -> list[DependencyResult]:
    """Read what `encode_dependency_results` wrote."""
    return [
        DependencyResult(name, Status(status), exit_code, b64decode(output))
        for name, status, exit_code, output in json.loads(text)
    ]


def needs_text(task_id: str, workflow_id: str) -> str:
    """Return the reason why a task waits that needs another one. Without an id, it waits for a place in its group."""
    if not task_id:
        return phrase("at-once", "waits for its turn among the tasks of its step (atOnce)")
    return phrase("needs", "needs {}", name_of(task_id, workflow_id))


def limit_text(key: str) -> str:
    """Return the reason why a task waits that has no place under a limit."""
    return phrase("limit", "waits for the limit {}", key)
