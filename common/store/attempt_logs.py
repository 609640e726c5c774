"""Reads the output of attempts in parts, and determines whether it is complete."""

import json
from collections.abc import Callable
from typing import Any

from redis import Redis

from common.domain.output import MARK_WITHIN, as_bytes, decoded_part, marker_offset, truncated_bytes
from common.domain.responses import LARGEST_RESULT, LogPage
from common.domain.status import IN_PROGRESS, Status
from common.store.keys import Keys
from common.transports.redis.client import redis_errors

_CONTINUATION = bytes(range(0x80, 0xC0))
"""UTF-8 continuation bytes."""


def full_output(read: Callable[[int], LogPage], encoding: str = "") -> str | None:
    """Return the whole output of an attempt as text, or None if it exceeds LARGEST_RESULT, was cut or is incomplete.

    `read` returns the part from an offset. An empty `encoding` means the task's `output_encoding`, or UTF-8.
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


class LogReader:
    """Reads logs from a Redis server. Thread-safe; raises Unavailable."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis, self._keys = redis, keys

    def read(self, task_id: str, attempt: int, offset: int, limit: int) -> LogPage:
        """See TaskReader.read_log."""
        key, tail = self._keys.log(task_id, attempt), offset < 0
        # At least the longest character, so that every page makes progress.
        limit = max(limit, 4)
        with redis_errors():
            offset = max(0, self._redis.strlen(key) + offset) if tail else offset
            with self._redis.pipeline(transaction=False) as pipe:
                # Read the task before its log: if the attempt has ended by then, the log is complete.
                pipe.hmget(self._keys.task(task_id), "status", "attempt", "logBytes", "outputLimit", "outputEncoding")
                pipe.getrange(key, offset, offset + limit - 1)
                state, found = pipe.execute()
        raw = as_bytes(str(found))
        if tail and offset:
            # The offset may be inside a character.
            begun = raw.lstrip(_CONTINUATION)
            offset, raw = offset + len(raw) - len(begun), begun
        at_end = len(as_bytes(str(found))) < limit
        length = self._length(task_id, attempt, state) if at_end else None
        complete = length is not None and offset + len(raw) >= length
        text, size = decoded_part(raw, last=complete)
        lost = self._lost(key, int(state[3] or 0)) if complete else 0
        same = len(text.encode()) == size and "\ufffd" not in text
        encoding = str(state[4] or "")
        return LogPage(text, offset, offset + size, None if same else raw[:size], complete, lost, encoding)

    def _length(self, task_id: str, attempt: int, state: list[Any]) -> int | None:
        """Return the least length of the attempt's complete log; None if the attempt has not ended."""
        status, latest, length, *_ = state
        if not (latest and str(latest).isdecimal()):
            return 0
        if attempt >= int(latest):
            # A PENDING task waits for its next attempt, or for its first.
            goes_on = status in IN_PROGRESS or (attempt > int(latest) and status == Status.PENDING)
            return None if goes_on else int(length or 0)
        with redis_errors():
            entries = self._redis.lrange(self._keys.history(task_id), 0, -1)
        for entry in map(json.loads, reversed(entries)):
            if entry.get("verb") == "report" and entry.get("attempt") == attempt:
                return int(entry.get("logBytes", 0))
        return 0

    def _lost(self, key: str, limit: int) -> int:
        """Return how many bytes were cut. Only a cut log is longer than its limit, because of the mark at the cut."""
        place = marker_offset(limit)
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            pipe.strlen(key)
            pipe.getrange(key, place, place + MARK_WITHIN)
            length, piece = pipe.execute()
        return truncated_bytes(as_bytes(str(piece))) if length > limit else 0
