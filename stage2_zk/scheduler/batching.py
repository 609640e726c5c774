"""ReadyBatches: decides when the Assigner reads ready tasks, and how many, in order to save round trips. Internal.

The bell is a Redis list that gets an element when a task is ready. While there are no tasks, the leader is quiet: its
scans rest until `stir` wakes them. Parked tasks wait outside the queue until an agent can take them (parking.py).
"""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from common.clock import Clock
from common.domain.attempt import Attempt
from common.domain.status import Answer
from common.domain.task import Task
from common.domain.term import Term
from common.process.service import INTERRUPTIBLE_WAIT
from common.startup.waker import Work
from common.store.assign import Deferral
from common.store.tasks import TaskStore
from stage2_zk.scheduler.overtaking import Overtaking
from stage2_zk.scheduler.parking import Parking
from stage2_zk.scheduler.placement import Placement

MAX_BATCH_SIZE = 500
"""The most tasks to assign in one step.

Each agent gets one message per step, and sending a message costs as much as adding fifty tasks to it.
"""
WAKEUP_TIMEOUT = 0.25
"""How long one step waits for the bell, in seconds.

The step waits longer if there have been no tasks for a while and the wait can be interrupted.
"""
EMPTY_QUEUE_POLL_INTERVAL = 0.5
"""Seconds after which an empty queue is read again even if the bell has not rung.

Another process may have consumed the bell's signal.
"""
MIN_BATCH_SIZE = 20
"""The fewest tasks to read at once."""
FULL_AGENTS_READ_INTERVAL = 0.5
"""Seconds between two reads of the queue while all agents are full."""
SLOT_POLL_INTERVAL = 0.02
"""Seconds between two checks for free slots while all agents are full."""
SLOT_POLL_DURATION = 0.5
"""For how many seconds after an assignment those checks continue.

After that, each check waits until a task ends or becomes ready.
"""
MARK_DISPATCHED_DELAY = 0.3
"""After how many seconds to mark sent tasks as DISPATCHED while more tasks are ready. Most have started by then."""


Assign = Callable[[Sequence[Task]], Sequence[Answer]]
"""A function that assigns the tasks for which an agent has room, and returns the store's answer for each of them."""


class _SentBatch(NamedTuple):
    """Attempts that were sent to their agents, and are not marked as DISPATCHED yet."""

    mark_at: float
    """The monotonic time at which to mark them."""
    attempts: list[Attempt]


class ReadyBatches:
    """Reads ready tasks in batches, and delays or skips the writes that no task waits for."""

    delays_dispatched_mark = False
    """Whether tasks are marked as DISPATCHED only after MARK_DISPATCHED_DELAY seconds, even if no more tasks are ready.

    If the store syncs each write to disk, an early mark delays the start of the task.
    """
    batch_delay: Callable[[Sequence[Task]], float] | None = None
    """Returns the seconds to rest after all ready tasks were assigned, so that the next batch is larger."""
    start_capacity: Callable[[], int] | None = None
    """Returns how many more tasks can start soon, if the free slots are not the only limit."""
    on_throttled: Callable[[], None] | None = None
    """Called when the store may have parked tasks instead of assigning them."""

    def __init__(
        self,
        store: TaskStore,
        term: Term,
        placement: Placement,
        *,
        wait_for_wakeup: Callable[[float], bool],
        clock: Clock,
        activity: Work | None = None,
    ) -> None:
        self._store = store
        self._term = term
        self._placement = placement
        self._wait_for_wakeup = wait_for_wakeup
        self._clock = clock
        self._activity = activity
        self.parking = Parking(store, term, placement)
        self._overtaking = Overtaking(store, placement, clock, self.parking)
        self._parked_count = 0
        """How many tasks were parked since the queue was last read. More of their kind may follow."""
        self._next_read_at = 0.0
        self._poll_slots_until = 0.0
        self._agents_are_full = False
        """Whether the last step found no free slot for any task."""
        self._assume_empty_until = 0.0
        """The monotonic time until which the queue is assumed to be empty, unless the bell rings."""
        self._unmarked_batches: list[_SentBatch] = []
        self._stored_reasons: dict[str, str] = {}

    def offer_next(self, assign: Assign, *, interruptible: bool) -> float:
        """Wait for ready tasks, and call `assign` if there are any. Returns the seconds to rest afterwards."""
        is_idle = interruptible and self._activity and self._activity.is_idle()
        waits_for_wakeup = is_idle or self._clock.monotonic() < self._assume_empty_until
        if waits_for_wakeup:
            timeout = INTERRUPTIBLE_WAIT if is_idle else WAKEUP_TIMEOUT
            was_woken = self._wait_for_wakeup(timeout)
            if not was_woken:
                return 0
        self._assume_empty_until = 0.0
        self._wait_for_slot()
        try:
            return self._offer(assign)
        finally:
            # Stir only after the assignment, so that the first task after a quiet time doesn't wait for the scans that
            # `stir` wakes.
            # If the step waited, the bell has rung. `_offer` sets `_assume_empty_until` again if it leaves the queue empty, so
            # 0 means that tasks may still wait.
            may_have_work = waits_for_wakeup or not self._assume_empty_until
            if self._activity and may_have_work:
                self._activity.wake()

    def mark_dispatched_later(self, sent: list[Attempt]) -> None:
        """Mark these attempts as DISPATCHED when no more tasks are ready, or after MARK_DISPATCHED_DELAY seconds."""
        self._unmarked_batches.append(_SentBatch(self._clock.monotonic() + MARK_DISPATCHED_DELAY, sent))

    def store_deferrals(self, deferrals: Sequence[Deferral]) -> None:
        """Park the tasks that no agent fits. Store why the others wait, if the reason has changed."""
        # Only a task that no agent fits has a digest, which names the line to park it in.
        unplaceable = [deferral for deferral in deferrals if deferral.requirements_digest]
        self.parking.park(unplaceable)
        self._parked_count += len(unplaceable)
        others = [deferral for deferral in deferrals if not deferral.requirements_digest]
        to_store = []
        for deferral in others:
            has_new_reason = self._stored_reasons.get(deferral.task_id) != deferral.why
            # With `aside`, the same call takes the task out of the queue for a while, so it can't be skipped.
            if deferral.delay or has_new_reason:
                to_store.append(deferral)
        self._stored_reasons = {deferral.task_id: deferral.why for deferral in others}
        if to_store:
            answer = self._store.defer(to_store, self._term.leader, self._term.epoch)
            self._term.check([answer])

    def _wait_for_slot(self) -> None:
        """Block until a slot may be free, if all agents have been full for SLOT_POLL_DURATION seconds."""
        if not self._agents_are_full:
            self._poll_slots_until = self._clock.monotonic() + SLOT_POLL_DURATION
        elif self._clock.monotonic() >= self._poll_slots_until:
            self._placement.slot_watch.wait(WAKEUP_TIMEOUT)
        self._agents_are_full = False

    def _offer(self, assign: Assign) -> float:
        """Assign ready tasks if that is worth a read of the queue. Returns the seconds to rest afterwards."""
        self._placement.refresh()
        now = self._clock.monotonic()
        capacity = self._placement.capacity
        self._mark_due_batches(now)
        # If tasks were just parked, more of their kind may follow, and parking them needs no free slot.
        has_work = capacity or self._parked_count
        if not has_work and now < self._next_read_at:
            # While all agents are full, the queue is read only now and then, to store why the next tasks wait.
            self._agents_are_full = True
            return SLOT_POLL_INTERVAL
        self._next_read_at = now + FULL_AGENTS_READ_INTERVAL
        max_tasks = self.start_capacity() if self.start_capacity else MAX_BATCH_SIZE
        # Too few tasks can start soon. Wait until a larger batch can.
        if max_tasks < MIN_BATCH_SIZE:
            return 2 * SLOT_POLL_INTERVAL
        return self._offer_ready(assign, capacity, max_tasks, now)

    def _offer_ready(self, assign: Assign, capacity: int, max_tasks: int, now: float) -> float:
        """Read ready tasks and assign them. Returns the seconds to rest afterwards.

        `capacity` is how many tasks the agents can take, and `max_tasks` is the most that this step may assign.
        """
        # Read no more than can be assigned: with short tasks, reading is most of the work.
        limit = min(max_tasks, max(capacity, MIN_BATCH_SIZE, 2 * self._parked_count))
        self._parked_count = 0
        self.parking.unpark(limit)
        ready_tasks = self._store.ready_tasks(limit)
        is_whole_queue = len(ready_tasks) < limit
        if is_whole_queue:
            self._overtaking.clear_cache()
        if not ready_tasks:
            self._mark_all_batches()
            self._assume_empty_until = now + EMPTY_QUEUE_POLL_INTERVAL
            return 0
        answers = assign(self._prepare_batch(ready_tasks, is_whole_queue=is_whole_queue))
        # The front of the queue blocks later tasks if some of it still waits although an agent has room.
        has_unassigned = len(answers) + self._parked_count < len(ready_tasks)
        is_blocked = has_unassigned and not is_whole_queue and self._placement.capacity > 0
        if is_blocked:
            answers = [*answers, *self._assign_later_tasks(assign, ready_tasks, max_tasks - len(answers))]
        # The store also answers STALE_STATE if it parks a task for a limit or a rate.
        if self.on_throttled and Answer.STALE_STATE in answers:
            self.on_throttled()
        if not answers and not self._parked_count:
            is_still_searching = is_blocked and self._overtaking.is_searching
            self._agents_are_full = not is_still_searching
            return SLOT_POLL_INTERVAL
        if is_whole_queue:
            self._mark_all_batches()
        return self._plan_next_read(ready_tasks, answers, now, is_whole_queue=is_whole_queue)

    def _prepare_batch(self, ready_tasks: Sequence[Task], *, is_whole_queue: bool) -> Sequence[Task]:
        """Return the tasks to assign first, with all fields that the choice of their agents needs."""
        # Some agents don't understand all fields, and `ready_tasks` was read without most fields.
        if self._placement.needs_task_details:
            ready_tasks = self._store.read_details(ready_tasks)
        if is_whole_queue:
            return ready_tasks
        return self._overtaking.replace_blocked_tasks(ready_tasks)

    def _assign_later_tasks(self, assign: Assign, front: Sequence[Task], limit: int) -> Sequence[Answer]:
        """Let up to `limit` tasks overtake the blocked front of the queue."""
        later_tasks = self._overtaking.next_tasks(front)
        if not later_tasks:
            return []
        return assign(later_tasks[:limit])

    def _plan_next_read(
        self, ready_tasks: Sequence[Task], answers: Sequence[Answer], now: float, *, is_whole_queue: bool
    ) -> float:
        """Note whether the assignments have emptied the queue, and return the seconds to rest."""
        if is_whole_queue and answers.count(Answer.OK) == len(ready_tasks):
            self._assume_empty_until = now + EMPTY_QUEUE_POLL_INTERVAL
            return self.batch_delay(ready_tasks) if self.batch_delay else 0
        if Answer.FENCED in answers:
            return SLOT_POLL_INTERVAL
        return 0

    def _mark_due_batches(self, now: float) -> None:
        """Mark the attempts that were sent about MARK_DISPATCHED_DELAY seconds ago, unless they have started meanwhile."""
        if not self._unmarked_batches or now < self._unmarked_batches[0].mark_at:
            return
        # Marks that are due soon share this round trip.
        due = [batch for batch in self._unmarked_batches if batch.mark_at < now + MARK_DISPATCHED_DELAY / 3]
        self._mark_dispatched(self._store.still_scheduled(_attempts_of(due)))
        del self._unmarked_batches[: len(due)]

    def _mark_all_batches(self) -> None:
        """Mark all sent attempts now, because no further task is ready that the write could delay."""
        if self.delays_dispatched_mark:
            return
        self._mark_dispatched(_attempts_of(self._unmarked_batches))
        self._unmarked_batches.clear()

    def _mark_dispatched(self, attempts: Sequence[Attempt]) -> None:
        if attempts:
            answers = self._store.mark_dispatched(attempts, self._term.leader, self._term.epoch)
            self._term.check(answers)


def _attempts_of(batches: Sequence[_SentBatch]) -> list[Attempt]:
    return [attempt for batch in batches for attempt in batch.attempts]
