"""Checks that requests, histories and logs belong to existing tasks, and that requestIds point to their tasks."""

from collections.abc import Iterator, Sequence
from typing import Any

from redis import Redis

from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from dts_tools.doctor.keyspace import Key
from dts_tools.doctor.rules import LEFTOVERS, REQUESTS, Finding
from dts_tools.doctor.task_data import TaskData


class OrphanCheck:
    """Checks them in batches of one or two round trips. Raises Unavailable."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis, self._keys = redis, keys

    def requests_of(self, tasks: Sequence[TaskData]) -> Iterator[Finding]:
        """Yield tasks whose requestId does not point to them."""
        request_ids = [(facts.task_id, facts.fields.request_id) for facts in tasks if facts.fields.request_id]
        for (task_id, request_id), value in zip(
            request_ids, self._get([request for _, request in request_ids]), strict=True
        ):
            if value is None:
                yield Finding(REQUESTS, task_id, f"its requestId {request_id!r} is not stored")
            elif _named(value) != task_id:
                yield Finding(REQUESTS, task_id, f"its requestId {request_id!r} points to {_target(value)}")

    def tasks_of(self, requests: Sequence[Key]) -> Iterator[Finding]:
        """Yield requests that point to no task, or to one with another requestId."""
        values = self._get([key.of for key in requests])
        led = [(key, _named(value)) for key, value in zip(requests, values, strict=True) if value is not None]
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for _, task_id in led:
                pipe.hget(self._keys.task(task_id), "requestId")
                pipe.exists(self._keys.task(task_id))
            answers = pipe.execute(raise_on_error=False)
        for (key, task_id), known, there in zip(led, answers[::2], answers[1::2], strict=True):
            if not task_id:
                yield Finding(REQUESTS, key.name, "is not '<taskId> <digest>'")
            elif not there:
                yield Finding(REQUESTS, key.name, f"points to the task {task_id}, which does not exist")
            elif known != key.of:
                yield Finding(REQUESTS, key.name, f"points to the task {task_id}, which has another requestId")

    def leftovers(self, parts: Sequence[Key]) -> list[Finding]:
        """Return histories and logs without a task."""
        hashes = [self._keys.task(key.of) for key in parts]
        if not parts or self._all_there(hashes):
            return []
        # In one transaction, because all keys of a task are deleted together.
        with redis_errors(), self._redis.pipeline(transaction=True) as pipe:
            for key, task in zip(parts, hashes, strict=True):
                pipe.exists(task)
                pipe.exists(key.name)
            answers = pipe.execute()
        return [
            Finding(LEFTOVERS, key.name, f"there is no task {key.of}")
            for key, has_hash, there in zip(parts, answers[::2], answers[1::2], strict=True)
            if there and not has_hash
        ]

    def _all_there(self, names: list[str]) -> bool:
        with redis_errors():
            return int(self._redis.exists(*names)) == len(names)

    def _get(self, request_ids: Sequence[str]) -> list[Any]:
        """Return their values: None if one does not exist, an Exception if it has another type."""
        if not request_ids:
            return []
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for request_id in request_ids:
                pipe.get(self._keys.request(request_id))
            return pipe.execute(raise_on_error=False)


def _named(value: Any) -> str:
    """Return the task id in a request's value; '' if the value is invalid."""
    task_id, _, digest = value.partition(" ") if isinstance(value, str) else ("", "", "")
    return task_id if digest else ""


def _target(value: Any) -> str:
    task_id = _named(value)
    return f"the task {task_id}" if task_id else "an invalid value"
