"""Gathering: lets the leader assign a quick stream of single tasks in batches.

Assigning, starting and reporting a batch takes as many requests and syncs as doing so for one task.
"""

from collections.abc import Sequence

from common.clock import Clock
from common.domain.task import Task
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds_or_zero
from stage5_ops.base.store.tasks import StoredTask, read_tasks

PAUSE = 0.05
"""Seconds between two assignments of a stream. A task starts at most so much later."""
STREAM = 8
"""So many assignments in a row, each within PAUSE of the one before, count as a stream."""
RECENT = 4 * PAUSE
"""Up to this age in seconds, a task counts as submitted during the last pause. It allows for a busy machine."""
BACKOFF, LONGEST_BACKOFF = 0.1, 10.0
"""Seconds without pauses after a useless one: the first time, and at most if that repeats."""


class Gathering:
    """Decides whether the assigner pauses, so that more tasks are ready for its next step. Not thread-safe."""

    def __init__(self, store: TaskStore, clock: Clock) -> None:
        self._store, self._clock = store, clock
        self._in_a_row, self._backoff = 0, BACKOFF
        self._assigned_at = self._not_before = float("-inf")

    def pause_after(self, assigned: Sequence[Task]) -> float:
        """Return the seconds to pause after an assignment that has emptied the queue. Raises Unavailable."""
        now, has_paused = self._clock.monotonic(), self._in_a_row >= STREAM
        gap, self._assigned_at = now - self._assigned_at, now
        # Clients give a requestId to each single task. The steps of workflows, which wait for each other, have none.
        is_single = all(task.request_id for task in assigned)
        is_paced = any(task.spec.rates for task in assigned)
        if not is_single or is_paced or now < self._not_before or gap > (RECENT if has_paused else PAUSE):
            self._in_a_row = 0
        elif not has_paused:
            self._in_a_row += 1
        elif self._was_useful(assigned):
            self._backoff = BACKOFF
        else:
            self._in_a_row, self._not_before = 0, now + self._backoff
            self._backoff = min(4 * self._backoff, LONGEST_BACKOFF)
        return PAUSE if self._in_a_row >= STREAM else 0

    def _was_useful(self, gathered: Sequence[Task]) -> bool:
        """Return whether the pause has gathered several new tasks, for which nobody waits.

        A client that waits submits its next task only after a result, so pauses would lower its rate. The same holds
        for older tasks, which became ready because others have ended.
        """
        oldest = min(to_seconds_or_zero(task.created_at) for task in gathered)
        if len(gathered) < 2 or oldest < self._store.now() - RECENT:
            return False
        stored = read_tasks(self._store, [task.task_id for task in gathered], StoredTask.watches, strict=False)
        return not any(task.watches for task in stored)
