"""Ids of 26 characters that sort by creation time and are unique without coordination.

They are ULIDs (https://github.com/ulid/spec): 48 bits of milliseconds, 80 random bits,
Crockford base32. Ids of one `IdGenerator` are strictly increasing even within one millisecond.
"""

import os
import threading
from collections.abc import Callable

from common.clock import Clock

_ALPHABET = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
_PAIRS = [a + b for a in _ALPHABET for b in _ALPHABET]
_RANDOM_BITS = 80
_LAST = 1023
"""The bits of the last two letters."""
_GAP = (1 << 48) - 1


class IdGenerator:
    """Generates ids. Thread-safe; never blocks."""

    def __init__(self, clock: Clock, entropy: Callable[[int], bytes] = os.urandom) -> None:
        self._clock = clock
        self._entropy = entropy
        self._lock = threading.Lock()
        self._last = 0

    def new(self) -> str:
        """Return a new id, larger than all earlier ones of this object."""
        return _text(self._next(1))

    def batch(self, count: int) -> list[str]:
        """Return `count` new ids in ascending order."""
        first = self._next(count)
        ids = []
        shared = ""
        for value in range(first, first + count):
            # A thousand consecutive ids differ only in their last two letters, so the rest is reused.
            shared = shared if shared and value & _LAST else _text(value)[:-2]
            ids.append(shared + _PAIRS[value & _LAST])
        return ids

    def _next(self, count: int) -> int:
        """The first of so many values in a row that nobody else gets."""
        stamp = int(self._clock.time() * 1000) << _RANDOM_BITS
        fresh = stamp | int.from_bytes(self._entropy(_RANDOM_BITS // 8), "big")
        with self._lock:
            # Within one millisecond, and when the clock steps back, count on from the last one. The random gap
            # keeps one caller from guessing, and taking, the id of the next.
            first = fresh if fresh >> _RANDOM_BITS > self._last >> _RANDOM_BITS else self._last + 1 + (fresh & _GAP)
            self._last = first + count - 1
            return first


def first_id_at(seconds: float) -> str:
    """Return the smallest id that can be generated at this time. Internal."""
    return _text(int(seconds * 1000) << _RANDOM_BITS)


def _text(value: int) -> str:
    pairs = [_PAIRS[(value >> shift) & _LAST] for shift in range(120, -1, -10)]
    return "".join(pairs)


def task_id_of(workflow_id: str, name: str) -> str:
    """Return the id of a workflow's task."""
    return f"{workflow_id}.{name}"


def name_of(task_id: str, workflow_id: str) -> str:
    """Return the name of a task in its workflow; the id of a task outside of it."""
    return task_id.removeprefix(f"{workflow_id}.") if workflow_id else task_id
