"""OutputPacer: lets output wait while nobody watches it, so that a large fleet sends few requests."""

import random
from collections.abc import Callable, Sequence

from common.clock import Clock
from common.domain.attempt import LogChunk
from stage1_mvp.agent.outbox import chunk_length

MUCH = 65_536
"""So many characters of output don't wait any longer."""


class OutputPacer:
    """Use `is_due` in one thread. Output may wait for `every()` seconds, unless it is `watched()`."""

    def __init__(self, every: Callable[[], float], watched: Callable[[], bool], clock: Clock) -> None:
        self._every = every
        self._watched = watched
        self._clock = clock
        # Otherwise all agents of a rollout would send at the same moments.
        self._jitter = 0.8 + 0.4 * random.random()
        self._since: dict[tuple[str, int, int], float] = {}
        """When each waiting chunk was first seen, by its attempt and offset."""

    def may_be_watched(self) -> bool:
        """Return whether somebody may follow the output. In a small fleet, readers are not recorded."""
        return self._watched() or not self._every()

    def is_due(self, chunks: Sequence[LogChunk]) -> bool:
        """Return whether to send these chunks now. They are all output that is not stored yet."""
        now = self._clock.monotonic()
        positions = [(chunk.task.task_id, chunk.task.attempt, chunk.offset) for chunk in chunks]
        self._since = {position: self._since.get(position, now) for position in positions}
        due_at = min(self._since.values(), default=now) + self._jitter * self._every()
        if now < due_at and not self._watched() and sum(map(chunk_length, chunks)) < MUCH:
            return False
        # The next progress, or part of a live tail, has the same offset, and has to wait again.
        for position, chunk in zip(positions, chunks, strict=True):
            if chunk.tail or chunk.progress:
                self._since.pop(position, None)
        return True
