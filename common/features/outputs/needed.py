"""Reads the whole results of the tasks that a task needs, for its agent."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from redis import Redis

from common.domain.batches import batches
from common.domain.ids import name_of
from common.domain.needed import MASKED_ANSWER, RESUMED, NeededResult
from common.domain.responses import LogPage
from common.domain.result import LARGEST_VALUE, Reason
from common.domain.status import Status
from common.domain.task import Task
from common.features.outputs.attempt_logs import LogReader
from common.features.stage5.secret_values import MASKED
from common.features.stage5.trust import gives
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.text.formatting import json_object
from dts_client.marks import plain_returned

PAGE = 1_048_576
"""How many bytes of output to read with one command, so that Redis serves other clients in between."""
MAX_TASKS_PER_READ = 50
"""How many tasks to read with one request. Each task may have returned a value of 64 KiB."""
FIELDS = (
    *("status", "exitCode", "attempt", "reason", "stub", "trusted", "outputBytes", "logBytes", "gaps", "type"),
    *("warnings", "progressInfo"),
)
ReadLog = Callable[[str, int, int, int], LogPage]
"""Like TaskReader.read_log."""


class NeededFields(NamedTuple):
    """The values of FIELDS in the hash of a needed task."""

    status: str | None
    exit_code: str | None
    attempt: str | None
    reason: str | None
    stub: str | None
    trusted: str | None
    output_bytes: str | None
    log_bytes: str | None
    gaps: str | None
    type: str | None
    warnings: str | None
    progress_info: str | None


class NeededResults:
    """Reads the results of the tasks that a task needs. Thread-safe; raises Unavailable."""

    def __init__(self, redis: Redis, keys: Keys, read_log: ReadLog | None = None) -> None:
        """Without `read_log`, it reads logs only from Redis."""
        self._redis, self._keys, self._logs = redis, keys, LogReader(redis, keys)
        self._read_log = read_log or self._logs.read

    def of(self, task: Task) -> list[NeededResult]:
        """Return the result of each task that `task` needs. The output of these tasks is not read yet."""
        return self.by_id(task.spec.needs, task.workflow, task.trust.input)

    def by_id(self, needs: Sequence[str], workflow_id: str, wanted: str) -> list[NeededResult]:
        """Like `of`, but for the needed tasks with the ids in `needs`.

        `workflow_id` is the workflow of the task that needs them, or ''. `wanted` is that task's `input`, which decides
        whether it gets their output and values.
        """
        results: list[NeededResult] = []
        for task_ids in batches(needs, MAX_TASKS_PER_READ):
            with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
                for task_id in task_ids:
                    pipe.hmget(self._keys.task(task_id), *FIELDS)
                    pipe.hstrlen(self._keys.task(task_id), "returned")
                    # The field itself can have a large body.
                    pipe.hexists(self._keys.task(task_id), "http")
                answers = pipe.execute()
            values = self._values(dict(zip(task_ids, answers[1::3], strict=True)))
            found = map(partial(self._result, workflow_id, wanted), task_ids, answers[::3], values, strict=False)
            for result, has_http in zip(found, answers[2::3], strict=True):
                results.append(replace(result, is_http_call=True) if has_http else result)
        return results

    def _values(self, sizes: dict[str, int]) -> list[str | None]:
        """Return the value that each task returned, as JSON: '' if there is none, and None if it exceeds
        LARGEST_VALUE.
        """
        values = {task_id: None if size > LARGEST_VALUE else "" for task_id, size in sizes.items()}
        if small := [task_id for task_id, size in sizes.items() if 0 < size <= LARGEST_VALUE]:
            with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
                for task_id in small:
                    pipe.hget(self._keys.task(task_id), "returned")
                values.update(zip(small, (value or "" for value in pipe.execute()), strict=True))
        return list(values.values())

    def _result(
        self, workflow_id: str, wanted: str, task_id: str, values: list[str | None], returned: str | None
    ) -> NeededResult:
        fields = NeededFields(*values)
        attempt = int(fields.attempt or 0)
        # Offer no reader for empty output. Otherwise each of 10,000 items would request the empty output of the task
        # that listed them.
        reported_none = fields.output_bytes == "0" and not fields.log_bytes
        with redis_errors():
            silent = reported_none and not self._redis.exists(self._keys.log(task_id, attempt))
        silent = silent and not self._logs.has_left(task_id, attempt)

        def read(offset: int) -> LogPage:
            return self._read_log(task_id, attempt, offset, PAGE)

        return needed_result(name_of(task_id, workflow_id), wanted, fields, returned, None if silent else read)


def needed_result(
    name: str, wanted: str, fields: NeededFields, returned: str | None, read: Callable[[int], LogPage] | None
) -> NeededResult:
    """Return what a task with the `input` `wanted` gets of a needed task. `returned` is None for a large value."""
    # A stub counts as deleted: whatever the archive still has was brought back before the task became ready.
    if not fields.status or fields.stub:
        return NeededResult(name, None)
    status = Status(fields.status)
    code = int(fields.exit_code) if fields.exit_code else None
    if not gives(wanted, fields.trusted == "1"):
        return NeededResult(name, status, code)
    # A task that was skipped after a retry still has the log of its earlier run.
    ran = status.final and fields.reason != Reason.SKIPPED
    returned = returned and plain_returned(fields.type, returned)
    masked = f'"{MASKED}"' in (fields.gaps or "")
    return NeededResult(
        name,
        status,
        code,
        returned or "",
        read if ran else None,
        large_value=returned is None,
        masked=masked,
        output_flaw=_output_flaw(fields) if status is Status.SUCCESS else "",
    )


def _output_flaw(fields: NeededFields) -> str:
    """Return why the output of a successful task is not its whole data, or ''."""
    if f'"{MASKED_ANSWER}"' in (fields.warnings or ""):
        return MASKED_ANSWER
    if not fields.progress_info:
        return ""
    progress = json_object(fields.progress_info)
    first_attempt = progress.get("since", progress.get("attempt"))
    return RESUMED if isinstance(first_attempt, int) and first_attempt < int(fields.attempt or 0) else ""
