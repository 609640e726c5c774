"""Reads the output of attempts in parts, and determines whether it is complete."""

import json
from collections.abc import Callable, Sequence
from typing import Protocol

from redis import Redis

from common.domain.output import MARK_WITHIN, as_bytes, decoded_part, marker_offset, truncated_bytes
from common.domain.responses import LARGEST_RESULT, LogPage
from common.domain.status import IN_PROGRESS, Status
from common.store.keys import Keys
from common.transports.redis.client import redis_errors

STATE = ("status", "attempt", "logBytes", "outputLimit", "outputEncoding")
"""The fields of a task that are needed to read its log."""
_CONTINUATION = bytes(range(0x80, 0xC0))
"""UTF-8 continuation bytes."""


def full_output(read: Callable[[int], LogPage], encoding: str = "") -> str | None:
    """Return the whole output of an attempt as text.

    Returns None if the output exceeds LARGEST_RESULT, was cut, or is incomplete. `read` returns the page that begins at
    a byte offset. An empty `encoding` means the task's `output_encoding`, or UTF-8.
    """
    data = bytearray()
    while len(data) <= LARGEST_RESULT:
        page = read(len(data))
        data += page.data
        if page.complete or (page.complete is None and not page.data):
            too_much = page.lost or len(data) > LARGEST_RESULT
            return None if too_much else decoded_part(bytes(data), encoding or page.encoding, last=True)[0]
        if not page.data:
            break
    return None


class Log(Protocol):
    """The log of one attempt, wherever it is stored."""

    def size(self) -> int: ...

    def read(self, start: int, end: int) -> tuple[Sequence[str | None], bytes]:
        """Return the task's STATE fields, and the bytes [start:end]."""
        ...

    def history(self) -> Sequence[str]:
        """Return the task's history."""
        ...


class LogReader:
    """Reads logs from a Redis server. Thread-safe; raises Unavailable."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis, self._keys = redis, keys

    def read(self, task_id: str, attempt: int, offset: int, limit: int) -> LogPage:
        """See TaskReader.read_log."""
        with redis_errors():
            return read_page(_RedisLog(self._redis, self._keys, task_id, attempt), attempt, offset, limit)


class _RedisLog:
    def __init__(self, redis: Redis, keys: Keys, task_id: str, attempt: int) -> None:
        self._redis, self._keys, self._task_id, self._key = redis, keys, task_id, keys.log(task_id, attempt)

    def size(self) -> int:
        return int(self._redis.strlen(self._key))

    def read(self, start: int, end: int) -> tuple[Sequence[str | None], bytes]:
        with self._redis.pipeline(transaction=False) as pipe:
            # Read the task before its log: if the attempt has ended by then, the log is complete.
            pipe.hmget(self._keys.task(self._task_id), *STATE)
            pipe.getrange(self._key, start, end - 1)
            state, found = pipe.execute()
        return state, as_bytes(str(found))

    def history(self) -> Sequence[str]:
        return list(map(str, self._redis.lrange(self._keys.history(self._task_id), 0, -1)))


def read_page(log: Log, attempt: int, offset: int, limit: int) -> LogPage:
    """See TaskReader.read_log."""
    # Read at least the four bytes of the longest character, so that every page makes progress.
    limit, tail = max(limit, 4), offset < 0
    offset = max(0, log.size() + offset) if tail else offset
    state, raw = log.read(offset, offset + limit)
    at_end = len(raw) < limit
    if tail and offset:
        # The offset may be inside a character.
        begun = raw.lstrip(_CONTINUATION)
        offset, raw = offset + len(raw) - len(begun), begun
    length = _length(log, attempt, state) if at_end else None
    complete = length is not None and offset + len(raw) >= length
    text, size = decoded_part(raw, last=complete)
    lost = _lost(log, int(state[3] or 0)) if complete else 0
    same = len(text.encode()) == size and "\ufffd" not in text
    return LogPage(text, offset, offset + size, None if same else raw[:size], complete, lost, str(state[4] or ""))


def _length(log: Log, attempt: int, state: Sequence[str | None]) -> int | None:
    """Return the length in bytes from which the attempt's log is complete; None if the attempt has not ended."""
    status, latest, length, *_ = state
    if not (latest and str(latest).isdecimal()):
        return 0
    if attempt >= int(latest):
        # A PENDING task waits for its next attempt, or for its first.
        goes_on = status in IN_PROGRESS or (attempt > int(latest) and status == Status.PENDING)
        return None if goes_on else int(length or 0)
    for entry in map(json.loads, reversed(log.history())):
        if entry.get("verb") == "report" and entry.get("attempt") == attempt:
            return int(entry.get("logBytes", 0))
    return 0


def _lost(log: Log, limit: int) -> int:
    """Return how many bytes were cut from the log.

    Only a cut log is longer than its limit, because of the mark at the cut.
    """
    place = marker_offset(limit)
    return truncated_bytes(log.read(place, place + MARK_WITHIN + 1)[1]) if log.size() > limit else 0
