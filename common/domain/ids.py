"""Ids of 26 characters that sort by creation time and are unique without coordination.

They are ULIDs (https://github.com/ulid/spec): 48 bits of milliseconds, 80 random bits,
Crockford base32. Ids of one `IdGenerator` are strictly increasing even within one millisecond.
"""

import os
import threading
from collections.abc import Callable

from common.clock import Clock

_ALPHABET = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
_LETTER_PAIRS = [a + b for a in _ALPHABET for b in _ALPHABET]
_RANDOM_BITS = 80
_PAIR_MASK = 1023
"""Selects the lowest ten bits of a number, which are written as two letters."""
_GAP_MASK = (1 << 48) - 1


class IdGenerator:
    """Generates ids. Thread-safe; never blocks."""

    def __init__(self, clock: Clock, entropy: Callable[[int], bytes] = os.urandom) -> None:
        self._clock = clock
        self._entropy = entropy
        self._lock = threading.Lock()
        self._last = 0

    def new(self) -> str:
        """Return a new id, larger than all earlier ones of this object."""
        return _to_base32(self._reserve(1))

    def batch(self, count: int) -> list[str]:
        """Return `count` new ids in ascending order."""
        first = self._reserve(count)
        ids = []
        prefix = ""
        for value in range(first, first + count):
            # Up to 1,024 consecutive ids differ only in their last two letters, so their prefix is encoded only once.
            last_pair = value & _PAIR_MASK
            if last_pair == 0 or not prefix:
                prefix = _to_base32(value)[:-2]
            ids.append(prefix + _LETTER_PAIRS[last_pair])
        return ids

    def _reserve(self, count: int) -> int:
        """Reserve `count` consecutive ids, and return the first one as a number."""
        milliseconds = int(self._clock.time() * 1000)
        random_part = int.from_bytes(self._entropy(_RANDOM_BITS // 8), "big")
        with self._lock:
            last_milliseconds = self._last >> _RANDOM_BITS
            if milliseconds > last_milliseconds:
                first = (milliseconds << _RANDOM_BITS) | random_part
            else:
                # Within one millisecond, and when the clock steps back, count on from the last id. The random gap
                # keeps one caller from guessing, and taking, the id of the next caller.
                random_gap = random_part & _GAP_MASK
                first = self._last + 1 + random_gap
            self._last = first + count - 1
            return first


def first_id_at(seconds: float) -> str:
    """Return the smallest id that can be generated at this time."""
    return _to_base32(int(seconds * 1000) << _RANDOM_BITS)


def _to_base32(value: int) -> str:
    """Write an id as 13 pairs of letters, highest bits first. Each pair stands for ten bits."""
    pairs = [_LETTER_PAIRS[(value >> shift) & _PAIR_MASK] for shift in range(120, -1, -10)]
    return "".join(pairs)


def task_id_of(workflow_id: str, name: str) -> str:
    """Return the id of a workflow's task."""
    return f"{workflow_id}.{name}"


def name_of(task_id: str, workflow_id: str) -> str:
    """Return the name of a task in its workflow, or the task's id if it is not part of that workflow."""
    if not workflow_id:
        return task_id
    return task_id.removeprefix(f"{workflow_id}.")
