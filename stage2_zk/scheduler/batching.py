"""ReadyBatches: decides when the Assigner reads ready tasks, and how many, in order to save round trips. Internal."""

from collections.abc import Callable, Sequence

from common.clock import Clock
from common.domain.attempt import Attempt
from common.domain.status import Answer
from common.domain.task import Task
from common.domain.term import Term
from common.process.service import LONG_WAIT
from common.startup.waker import Work
from common.store.assign import Deferral
from common.store.tasks import TaskStore
from stage2_zk.scheduler.overtaking import Overtaking
from stage2_zk.scheduler.parking import Parking
from stage2_zk.scheduler.placement import Placement

LIMIT = 500
"""The most tasks to assign in one step.

Each agent gets one message per step, and sending a message costs as much as adding fifty tasks to it.
"""
LISTEN = 0.25
"""How long one step waits for the bell, in seconds.

The step waits longer if there have been no tasks for a while and the wait can be interrupted.
"""
READ_ANYWAY = 0.5
"""Seconds after which an empty queue is read again even if the bell has not rung.

Another process may have taken the ring.
"""
FEW = 20
"""The fewest tasks to read at once."""
READ_EVERY = 0.5
"""Seconds between two reads of the queue while all agents are full."""
LOOK_AGAIN = 0.02
"""Seconds between two checks for free slots while all agents are full."""
LOOK_FOR = 0.5
"""For how many seconds after an assignment those checks go on. Later ones wait until a task ends or becomes ready."""
MARK_WITHIN = 0.3
"""After how many seconds to mark sent tasks as DISPATCHED while more tasks are ready. Most have started by then."""


Assign = Callable[[Sequence[Task]], Sequence[Answer]]
"""A function that assigns the tasks for which an agent has room, and returns the store's answer for each of them."""


class ReadyBatches:
    """Reads ready tasks in batches, and delays or skips the writes that no task waits for."""

    marks_late = False
    """Whether tasks are marked as DISPATCHED only after MARK_WITHIN seconds, even if no more tasks are ready.

    If the store syncs each write to disk, an early mark delays the start of the task.
    """
    pause_after: Callable[[Sequence[Task]], float] | None = None
    """Returns the seconds to rest after all ready tasks were assigned, so that the next batch is larger."""
    start_room: Callable[[], int] | None = None
    """Returns how many more tasks can start soon, if the free slots are not the only limit."""
    on_held_back: Callable[[], None] | None = None
    """Called when the store may have parked tasks instead of assigning them."""

    def __init__(
        self,
        store: TaskStore,
        term: Term,
        choices: Placement,
        *,
        bell: Callable[[float], bool],
        clock: Clock,
        activity: Work | None = None,
    ) -> None:
        self._store, self._term, self._choices = store, term, choices
        self._bell, self._clock, self._activity = bell, clock, activity
        self.parking = Parking(store, term, choices)
        self._overtaking = Overtaking(store, choices, clock, self.parking)
        self._parked = 0
        """How many tasks were parked since the queue was last read. More of their kind may follow."""
        self._read_at = 0.0
        self._look_until = 0.0
        self._lacks_slots = False
        self._empty_until = 0.0
        """The monotonic time until which the queue is assumed to be empty, unless the bell rings."""
        self._unmarked: list[tuple[float, list[Attempt]]] = []
        """Attempts that were sent and are not marked as DISPATCHED yet, with the monotonic time when the mark
        is due.
        """
        self._stored_reasons: dict[str, str] = {}

    def offer_next(self, assign: Assign, *, interruptible: bool) -> float:
        """Wait for ready tasks, and call `assign` if there are any. Returns the seconds to rest afterwards."""
        quiet = interruptible and self._activity and self._activity.quiet()
        listens = quiet or self._clock.monotonic() < self._empty_until
        if listens and not self._bell(LONG_WAIT if quiet else LISTEN):
            return 0
        self._empty_until = 0.0
        self._wait_for_slot()
        try:
            return self._offer(assign)
        finally:
            # Stir only after the assignment, so that the first task after a quiet time doesn't wait for the scans that
            # `stir` wakes.
            if self._activity and (listens or not self._empty_until):
                self._activity.stir()

    def mark_later(self, sent: list[Attempt]) -> None:
        """Mark these attempts as DISPATCHED when no more tasks are ready, or after MARK_WITHIN seconds."""
        self._unmarked.append((self._clock.monotonic() + MARK_WITHIN, sent))

    def store_reasons(self, waiting: Sequence[Deferral]) -> None:
        """Park the tasks that no agent fits. Store why the others wait, if the reason has changed."""
        unplaceable = [one for one in waiting if one.digest]
        self.parking.park(unplaceable)
        self._parked += len(unplaceable)
        waiting = [one for one in waiting if not one.digest]
        words = {one.task_id: one.why for one in waiting}
        new = [one for one in waiting if one.aside or self._stored_reasons.get(one.task_id) != one.why]
        self._stored_reasons = words
        if new:
            self._term.check([self._store.defer(new, self._term.leader, self._term.epoch)])

    def _wait_for_slot(self) -> None:
        if not self._lacks_slots:
            self._look_until = self._clock.monotonic() + LOOK_FOR
        elif self._clock.monotonic() >= self._look_until:
            self._choices.slots.wait(LISTEN)
        self._lacks_slots = False

    def _offer(self, assign: Assign) -> float:
        self._choices.look()
        now, room = self._clock.monotonic(), self._choices.room
        self._mark_due(now)
        if not (room or self._parked) and now < self._read_at:
            # While all agents are full, the queue is read only now and then, to store why the next tasks wait.
            self._lacks_slots = True
            return LOOK_AGAIN
        self._read_at = now + READ_EVERY
        allowed = self.start_room() if self.start_room else LIMIT
        if allowed < FEW:
            return 2 * LOOK_AGAIN
        return self._offer_ready(assign, room, allowed, now)

    def _offer_ready(self, assign: Assign, room: int, allowed: int, now: float) -> float:
        # Read no more than can be assigned: with short tasks, reading is most of the work.
        most = min(allowed, max(room, FEW, 2 * self._parked))
        self._parked = 0
        self.parking.wake(most)
        ready = self._store.ready(most)
        if len(ready) < most:
            self._overtaking.forget()
        if not ready:
            self._mark_early()
            self._empty_until = now + READ_ANYWAY
            return 0
        front = self._store.in_detail(ready) if self._choices.mixed else ready
        answers = assign(self._overtaking.for_lent_agents(front) if len(ready) == most else front)
        blocked = len(answers) + self._parked < len(ready) == most and self._choices.room
        if blocked and (behind := self._overtaking.next_tasks(ready)):
            answers = [*answers, *assign(behind[: allowed - len(answers)])]
        if self.on_held_back and Answer.STALE_STATE in answers:
            self.on_held_back()
        if not (answers or self._parked):
            self._lacks_slots = not (blocked and self._overtaking.is_searching)
            return LOOK_AGAIN
        if len(ready) < most:
            self._mark_early()
            if answers.count(Answer.OK) == len(ready):
                self._empty_until = now + READ_ANYWAY
                return self.pause_after(ready) if self.pause_after else 0
        return LOOK_AGAIN if Answer.FENCED in answers else 0

    def _mark_due(self, now: float) -> None:
        if self._unmarked and now >= self._unmarked[0][0]:
            # Marks that are due soon share this round trip.
            due = [attempts for at, attempts in self._unmarked if at < now + MARK_WITHIN / 3]
            self._mark(self._store.still_scheduled([attempt for attempts in due for attempt in attempts]))
            del self._unmarked[: len(due)]

    def _mark_early(self) -> None:
        if self.marks_late:
            return
        self._mark([attempt for _, attempts in self._unmarked for attempt in attempts])
        self._unmarked.clear()

    def _mark(self, attempts: Sequence[Attempt]) -> None:
        if attempts:
            self._term.check(self._store.dispatched(attempts, self._term.leader, self._term.epoch))
