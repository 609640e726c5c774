"""Tuning for the Assigner: how many tasks it reads at once, how long it pauses, and which writes can wait. Internal."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from common.clock import Clock
from common.domain.attempt import Attempt
from common.domain.status import Answer
from common.domain.task import Task
from common.domain.term import Term
from common.process.service import INTERRUPTIBLE_WAIT
from common.startup.waker import Work
from common.store.tasks import TaskStore
from stage2_zk.scheduler.placement import Placement

MAX_BATCH_SIZE = 500
"""Each agent gets one message for a batch, and sending a message costs as much as adding fifty tasks to it."""
MIN_BATCH_SIZE = 20
WAKEUP_TIMEOUT = 0.25
"""Seconds that one step waits for a wake-up signal, unless the cluster is idle and the wait can be interrupted."""
EMPTY_QUEUE_POLL_INTERVAL = 0.5
"""Seconds after which an empty queue is read again without a wake-up signal, which another process may have taken."""
FULL_AGENTS_READ_INTERVAL = 0.5
"""Seconds between two reads of the queue while all agents are full."""
SLOT_POLL_INTERVAL = 0.02
"""Seconds between two checks for free slots while all agents are full."""
SLOT_POLL_DURATION = 0.5
"""For how many seconds those checks continue. After that, each check waits until a task ends or becomes ready."""
MARK_DISPATCHED_DELAY = 0.3
"""Seconds until sent tasks are marked as DISPATCHED while more tasks are ready. Most have started by then."""


@dataclass(frozen=True, slots=True)
class BatchHooks:
    """The functions with which stage 5 tunes the batches. The defaults change nothing."""

    start_capacity: Callable[[], int] = lambda: MAX_BATCH_SIZE
    """Returns how many more tasks can start soon, if the free slots are not the only limit."""
    delay: Callable[[Sequence[Task]], float] = lambda _: 0.0
    """Gets the tasks that have emptied the queue. Returns the seconds to pause, so that the next batch is larger."""
    on_throttled: Callable[[], None] = lambda: None
    """Called when the store may have parked tasks because of a limit or a rate, instead of assigning them."""


NO_HOOKS = BatchHooks()


@dataclass(slots=True)
class Batch:
    """One step of the Assigner: first its plan, then what has happened to its tasks."""

    size: int = 0
    """How many tasks to read from the front of the queue. With 0, the step only pauses."""
    pause: float = 0.0
    """The seconds of that pause."""
    max_assignments: int = 0
    planned_at: float = 0.0
    tasks: Sequence[Task] = ()
    """The tasks that were read from the front of the queue."""
    answers: list[Answer] = field(default_factory=list)
    """The store's answer to each assignment."""
    parked_count: int = 0
    is_search_unfinished: bool = False
    """Whether the front of the queue is blocked, and a part of the queue was not searched for other tasks yet."""

    @property
    def is_whole_queue(self) -> bool:
        """Whether the queue had fewer tasks than were asked for, so that all of them were read."""
        return len(self.tasks) < self.size


class BatchPacer:
    """Plans batches so that the Assigner needs few round trips to Redis. Only the Assigner's thread may use it."""

    def __init__(
        self,
        placement: Placement,
        wait_for_wakeup: Callable[[float], bool],
        clock: Clock,
        activity: Work | None,
        hooks: BatchHooks,
    ) -> None:
        """`activity` lets the leader's other services sleep while there are no tasks."""
        self._placement = placement
        self._wait_for_wakeup = wait_for_wakeup
        self._clock = clock
        self._activity = activity
        self._hooks = hooks
        self._assume_empty_until = 0.0
        self._got_wakeup = False
        self._agents_are_full = False
        self._poll_slots_until = 0.0
        self._next_read_at = 0.0
        self._last_parked_count = 0

    def plan_batch(self, *, interruptible: bool) -> Batch:
        """Wait until tasks may be ready, and return how many to read. Raises Unavailable.

        `interruptible` says that a stopping process can end the wait, which may then be longer.
        """
        if not self._wait_for_tasks(interruptible=interruptible):
            return Batch()
        self._wait_for_free_slot()
        self._placement.refresh()
        return self._size_batch(self._placement.capacity)

    def finish_batch(self, batch: Batch) -> float:
        """Note how a batch has gone, and return the seconds to pause before the next one."""
        pause = batch.pause
        if batch.size:
            self._last_parked_count = batch.parked_count
            pause = self._choose_pause(batch)
        if Answer.STALE_STATE in batch.answers:
            self._hooks.on_throttled()
        self._wake_other_services(batch)
        return pause

    def _wait_for_tasks(self, *, interruptible: bool) -> bool:
        """Return whether the queue may have tasks. If it is assumed to be empty, first wait for a wake-up signal."""
        is_idle = interruptible and self._activity and self._activity.is_idle()
        is_assumed_empty = is_idle or self._clock.monotonic() < self._assume_empty_until
        if is_assumed_empty:
            timeout = INTERRUPTIBLE_WAIT if is_idle else WAKEUP_TIMEOUT
            was_woken = self._wait_for_wakeup(timeout)
            if not was_woken:
                return False
            self._got_wakeup = True
        self._assume_empty_until = 0.0
        return True

    def _wait_for_free_slot(self) -> None:
        """Block until a slot may be free, if all agents have been full for SLOT_POLL_DURATION seconds."""
        if not self._agents_are_full:
            self._poll_slots_until = self._clock.monotonic() + SLOT_POLL_DURATION
        elif self._clock.monotonic() >= self._poll_slots_until:
            self._placement.slot_watch.wait(WAKEUP_TIMEOUT)
        self._agents_are_full = False

    def _size_batch(self, capacity: int) -> Batch:
        """Return a batch for agents that can take `capacity` tasks, or a pause if reading the queue would not pay."""
        now = self._clock.monotonic()
        # After tasks that no agent fits, more of them may follow. Parking them outside the queue needs no free slot.
        has_work = capacity or self._last_parked_count
        if not has_work and now < self._next_read_at:
            # While all agents are full, the queue is read only now and then, to store why the next tasks wait.
            self._agents_are_full = True
            return Batch(pause=SLOT_POLL_INTERVAL)
        self._next_read_at = now + FULL_AGENTS_READ_INTERVAL
        max_assignments = self._hooks.start_capacity()
        if max_assignments < MIN_BATCH_SIZE:
            return Batch(pause=2 * SLOT_POLL_INTERVAL)
        # Read no more than can be assigned or parked: with short tasks, reading is most of the work.
        useful_size = max(capacity, MIN_BATCH_SIZE, 2 * self._last_parked_count)
        return Batch(size=min(useful_size, max_assignments), max_assignments=max_assignments, planned_at=now)

    def _choose_pause(self, batch: Batch) -> float:
        """Return the seconds to pause after a read. Also note whether the queue is empty, or the agents are full."""
        all_assigned = batch.answers.count(Answer.OK) == len(batch.tasks)
        if batch.is_whole_queue and all_assigned:
            self._assume_empty_until = batch.planned_at + EMPTY_QUEUE_POLL_INTERVAL
            return self._hooks.delay(batch.tasks) if batch.tasks else 0
        made_progress = batch.answers or batch.parked_count
        if not made_progress:
            self._agents_are_full = not batch.is_search_unfinished
            return SLOT_POLL_INTERVAL
        if Answer.FENCED in batch.answers:
            # An agent's lease has ended. Give the list of live agents time to notice that.
            return SLOT_POLL_INTERVAL
        return 0

    def _wake_other_services(self, batch: Batch) -> None:
        """Wake the leader's sleeping scans if there are tasks.

        This comes after the assignments, so that the first task after an idle time doesn't wait for the scans.
        """
        has_checked_for_work = batch.size or batch.pause
        tasks_may_wait = has_checked_for_work and not self._assume_empty_until
        if self._activity and (self._got_wakeup or tasks_may_wait):
            self._activity.wake()
        self._got_wakeup = False


class _SentBatch(NamedTuple):
    """Attempts that were sent to their agents, and the monotonic time at which to mark them as DISPATCHED."""

    mark_at: float
    attempts: list[Attempt]


class DispatchMarker:
    """Marks sent attempts as DISPATCHED. No task waits for that write, so it is delayed, and often saved."""

    def __init__(self, store: TaskStore, term: Term, clock: Clock, *, always_delays: bool) -> None:
        """`always_delays` is for a store that syncs each write to disk, where an early mark delays the task's start."""
        self._store = store
        self._term = term
        self._clock = clock
        self._always_delays = always_delays
        self._unmarked: list[_SentBatch] = []

    def add(self, sent: list[Attempt]) -> None:
        """Remember attempts that were just sent to their agents."""
        self._unmarked.append(_SentBatch(self._clock.monotonic() + MARK_DISPATCHED_DELAY, sent))

    def flush(self, *, is_queue_drained: bool) -> None:
        """Store the marks that are due, or all marks if no further task is ready that the write could delay."""
        self._mark_due_batches()
        if is_queue_drained and not self._always_delays:
            self._mark_dispatched(_attempts_of(self._unmarked))
            self._unmarked.clear()

    def _mark_due_batches(self) -> None:
        """Mark the attempts that were sent about MARK_DISPATCHED_DELAY seconds ago and have not started since."""
        now = self._clock.monotonic()
        if not self._unmarked or now < self._unmarked[0].mark_at:
            return
        # Marks that are due soon share this round trip.
        due = [batch for batch in self._unmarked if batch.mark_at < now + MARK_DISPATCHED_DELAY / 3]
        self._mark_dispatched(self._store.still_scheduled(_attempts_of(due)))
        del self._unmarked[: len(due)]

    def _mark_dispatched(self, attempts: Sequence[Attempt]) -> None:
        """Change the tasks of these attempts from SCHEDULED to DISPATCHED. Ends the term if a newer leader exists."""
        if attempts:
            answers = self._store.mark_dispatched(attempts, self._term.leader, self._term.epoch)
            self._term.check(answers)


def _attempts_of(batches: Sequence[_SentBatch]) -> list[Attempt]:
    return [attempt for batch in batches for attempt in batch.attempts]
