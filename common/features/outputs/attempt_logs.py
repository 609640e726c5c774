"""Reads the output of attempts in parts, and determines whether it is complete."""

import json
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import NamedTuple, Protocol

from redis import Redis

from common.domain.output import (
    LINE_WITHIN,
    MARK_WITHIN,
    Cut,
    as_bytes,
    decoded_part,
    find_cut,
    from_character_start,
    from_line_start,
    marker_offset,
    shortest_head,
)
from common.domain.responses import LARGEST_RESULT, LogPage
from common.domain.status import IN_PROGRESS, Status
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.store.scripts import Scripts
from dts_client.text import encoding_of_parts

STATE = ("status", "attempt", "logBytes", "outputLimit", "outputEncoding", "liveTail", "sealedLogs")
"""The fields of a task that are needed to read its log."""
_SMALLEST_TAIL_PAGE = 2 * LINE_WITHIN
_SPLIT_CHARACTER = 3
"""The most bytes that a decoder leaves for the next page."""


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


class TailBytes(NamedTuple):
    """What was read of the output after the `head`: `data` from position `start` on. The output ends at `stop`."""

    head: int
    start: int
    data: bytes
    stop: int


class LogReader:
    """Reads logs from a Redis server. Thread-safe; raises Unavailable."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis, self._keys = redis, keys
        self._scripts = Scripts(redis, keys)

    def read(self, task_id: str, attempt: int, offset: int, limit: int) -> LogPage:
        """See TaskReader.read_log."""
        with redis_errors():
            return read_page(_RedisLog(self._redis, self._keys, task_id, attempt), attempt, offset, limit)

    def has_left(self, task_id: str, attempt: int) -> bool:
        """Return whether the log is only in the archive of stage 5. Then it looks empty here."""
        with redis_errors():
            return 0 < attempt <= int(self._redis.hget(self._keys.task(task_id), "outputLeft") or 0)

    def read_tail(self, task_id: str, attempt: int, position: int, limit: int) -> LogPage:
        """See TaskReader.read_tail."""
        log = _RedisLog(self._redis, self._keys, task_id, attempt)
        limit = max(limit, _SMALLEST_TAIL_PAGE)
        found = self._scripts.call("read_tail", "", [self._keys.task(task_id)], [attempt, position, limit])
        with redis_errors():
            if not found:
                return read_stored_tail(log, attempt, position, limit)
            head, start, text, stop = found
            page = _tail_page(log, TailBytes(head, start, as_bytes(text), stop), position, limit, has_ended=False)
            return replace(page, tail=stop)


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
    encoding = _encoding(log, state, raw)
    if tail and offset:
        # The offset may be inside a character.
        begun = from_character_start(raw, offset, encoding)
        offset, raw = offset + len(raw) - len(begun), begun
    length = _length(log, attempt, state) if at_end else None
    complete = length is not None and offset + len(raw) >= length
    page = _page(raw, offset, encoding, complete=complete)
    if complete:
        cut = _cut(log, attempt, state)
        return replace(page, lost=cut.missing) if cut else page
    return replace(page, tail=_newest_position(attempt, state, offset + len(raw)))


def read_stored_tail(log: Log, attempt: int, position: int, limit: int) -> LogPage:
    """See TaskReader.read_tail. This is for an attempt without a live tail."""
    limit = max(limit, _SMALLEST_TAIL_PAGE)
    state, _ = log.read(0, 1)
    size = log.size()
    length = _length(log, attempt, state)
    if length is None or size < length:
        # Only a complete log shows whether it is cut, and so at which positions the bytes after its head are.
        head = shortest_head(int(state[3] or 0))
        raw = log.read(position, min(head, position + limit))[1] if position < head else b""
        page = _page(raw, position, _encoding(log, state, raw), complete=False)
        return replace(page, tail=_newest_position(attempt, state, size))
    cut = _cut(log, attempt, state) or Cut(0, 0, 0)
    start = max(position, cut.start + cut.missing)
    shift = cut.start + cut.missing - cut.stop
    _, data = log.read(start - shift, start - shift + limit)
    return _tail_page(log, TailBytes(cut.start, start, data, size + shift), position, limit, has_ended=True)


def _tail_page(log: Log, tail: TailBytes, position: int, limit: int, *, has_ended: bool) -> LogPage:
    """Return the page at `position`, which may still be in the head."""
    in_head = max(0, min(limit, tail.head - position))
    state, raw = log.read(position, position + in_head + 1)
    raw = raw[:in_head]
    if in_head > _SPLIT_CHARACTER:
        return _page(raw, position, _encoding(log, state, raw), complete=False)
    encoding = _encoding(log, state, tail.data)
    if tail.start == position + in_head:
        raw += tail.data
    else:
        raw = from_line_start(tail.data, tail.start, encoding)
    end = tail.start + len(tail.data)
    return _page(raw, end - len(raw), encoding, complete=has_ended and end >= tail.stop)


def _newest_position(attempt: int, state: Sequence[str | None], reached: int) -> int | None:
    """Return LogPage.tail for a reader that has `reached` this offset of the log."""
    status, latest, _, limit, _, live_tail, _ = state
    if status != Status.RUNNING or latest != str(attempt) or not (limit and limit.isdecimal()):
        return None
    if not shortest_head(int(limit)) <= reached <= int(limit) // 2:
        return None
    # lib/live_tail.lua explains the field.
    numbers = (live_tail or "").split(" ")
    return int(numbers[-1]) if numbers[0] == latest else reached


def _encoding(log: Log, state: Sequence[str | None], raw: bytes) -> str:
    """Return LogPage.encoding for this part of a log. Most logs need no second read, for a byte order mark."""
    declared = str(state[4] or "")
    is_plain_text = b"\0" not in raw and "\ufffd" not in decoded_part(raw, last=False)[0]
    if declared in ("utf-16", "utf-32") or not (declared or is_plain_text):
        return encoding_of_parts(log.read(0, 4)[1], declared)
    return declared


def _page(raw: bytes, offset: int, encoding: str, *, complete: bool) -> LogPage:
    text, size = decoded_part(raw, last=complete)
    same = len(text.encode()) == size and "\ufffd" not in text
    return LogPage(text, offset, offset + size, None if same else raw[:size], complete, 0, encoding)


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


def _cut(log: Log, attempt: int, state: Sequence[str | None]) -> Cut | None:
    """Return where a complete log is cut.

    A cut log is longer than its limit, because of the mark, unless it ends with the live tail of a lost attempt.
    """
    _, _, _, limit, _, _, sealed = state
    if log.size() <= int(limit or 0) and str(attempt) not in (sealed or "").split():
        return None
    marker_at = marker_offset(int(limit or 0))
    return find_cut(log.read(marker_at, marker_at + MARK_WITHIN + 1)[1], marker_at)
