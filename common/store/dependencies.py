"""The results of the tasks that another task needs. An agent gets them together with the permission to start.

They are sent as one more field of the task's hash. That field is never stored.
"""

import json
from base64 import b64decode, b64encode
from collections.abc import Iterable, Mapping

from redis import Redis

from common.domain.ids import name_of
from common.domain.output import as_bytes, truncation_marker
from common.domain.status import Status
from common.domain.task import DependencyResult
from common.features import store_hooks
from common.store.keys import Keys
from common.text.phrases import phrase
from common.transports.redis.client import redis_errors

ENDED = "ended:needs"
"""The name of the field with the results of needed tasks."""
OUTPUT, ALL_OUTPUT = 65_536, 1_048_576
"""How many bytes of output `Task.needed` has from one needed task, and from all needed tasks together.

Agents of version 0.2.0 write this output to $TASK_NEEDS. Newer agents read the whole output.
"""


def marked_end(end: bytes, size: int) -> bytes:
    """Return `end`, the last bytes of an output of `size` bytes, with a mark if it is not the whole output.

    The mark replaces the first line, which may be cut, and says how many bytes are missing.
    """
    if len(end) >= size:
        return end
    lines = end.partition(b"\n")[2] or end
    return truncation_marker(size - len(lines)).lstrip().encode() + lines


def encode_dependency_results(ended: Iterable[DependencyResult]) -> str:
    """Convert the results of needed tasks to JSON, which can be sent to another process."""
    return json.dumps([[one.name, one.status, one.exit_code, b64encode(one.output).decode()] for one in ended])


def decode_dependency_results(text: str) -> list[DependencyResult]:
    """Read what `encode_dependency_results` wrote."""
    return [
        DependencyResult(name, Status(status), exit_code, b64decode(output))
        for name, status, exit_code, output in json.loads(text)
    ]


def needs_text(task_id: str, workflow_id: str, *, behind: str = "") -> str:
    """Return the reason to show for a task that waits for the task `task_id`.

    If `task_id` is empty, the task waits for the run `behind`, or else for a place in its group.
    """
    if behind and not task_id:
        return phrase("behind", "waits for the run {} (oneAtATime)", behind)
    if not task_id:
        return phrase("at-once", "waits for its turn among the tasks of its step (atOnce)")
    return phrase("needs", "needs {}", name_of(task_id, workflow_id))


def limit_text(key: str) -> str:
    """Return the reason to show for a task that waits for a place under the limit `key`."""
    return phrase("limit", "waits for the limit {}", store_hooks.written_limit(key))


def read_dependency_results(
    redis: Redis, keys: Keys, needing: Mapping[str, str], share: int
) -> Iterable[DependencyResult]:
    """Yield the result of each task that this task needs. Deleted tasks are left out.

    Together the results have about `share` bytes of output at most.
    """
    task_ids, workflow_id = json.loads(needing["needs"]), needing.get("workflow", "")
    most = min(OUTPUT, share // max(1, len(task_ids)))
    with redis_errors(), redis.pipeline(transaction=False) as pipe:
        for task_id in task_ids:
            pipe.hmget(keys.task(task_id), "status", "exitCode", "attempt", "trusted")
        standings = pipe.execute()
        for task_id, (_, _, attempt, _) in zip(task_ids, standings, strict=True):
            pipe.getrange(keys.log(task_id, attempt or 0), -most, -1)
            pipe.strlen(keys.log(task_id, attempt or 0))
        logs = pipe.execute()
    for task_id, (status, exit_code, _, trusted), end, size in zip(
        task_ids, standings, logs[::2], logs[1::2], strict=True
    ):
        if status:
            code = int(exit_code) if exit_code else None
            given = store_hooks.gives(needing.get("input"), trusted == "1")
            output = marked_end(as_bytes(str(end)), size) if given else b""
            yield DependencyResult(name_of(task_id, workflow_id), Status(status), code, output)
