"""Assigner: gives ready tasks to agents. It stores each assignment before it sends it, so that none is lost."""

import logging
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from itertools import groupby

from common.clock import Clock
from common.contracts import Dispatches
from common.domain.attempt import Attempt
from common.domain.messages import Dispatch
from common.domain.status import Answer
from common.domain.term import Term
from common.process.failpoints import failpoint
from common.process.logs import task_fields
from common.process.service import LONG_WAIT, Service
from common.store.attempts import Deferral
from common.store.tasks import TaskStore
from stage2_zk.scheduler.idle import Activity
from stage2_zk.scheduler.placement import Placement

log = logging.getLogger("dts.assigner")

LIMIT = 500
"""The most tasks to assign in one step. Each agent gets one message for them, which costs as much as fifty tasks."""
LISTEN = 0.25
"""How long one step waits for the bell, in seconds, unless it is quiet and the wait can be interrupted."""
READ_ANYWAY = 0.5
"""Seconds between two reads of an empty queue without the bell, which somebody else may have heard."""
FEW = 20
"""The fewest tasks to read at once."""
READ_EVERY = 0.5
"""Seconds between two reads of the queue while all agents are full."""
LOOK_AGAIN = 0.02
"""Seconds between two checks for free slots while all agents are full."""
MARK_WITHIN = 0.3
"""After how many seconds to mark tasks as dispatched while more are ready. Most have started by then."""


class Assigner(Service):
    """Assigns tasks, publishes them and marks them as dispatched, in batches. `bell` waits until a task is ready.

    If publishing fails, it is repeated before the next assignment. If this leader dies before that, the next leader's
    scan for stuck tasks sends them.
    """

    name = "assigner"

    def __init__(
        self,
        store: TaskStore,
        dispatches: Dispatches,
        term: Term,
        *,
        choices: Placement,
        bell: Callable[[float], bool],
        clock: Clock,
        assigned: Callable[[], None] = lambda: None,
        activity: Activity | None = None,
    ) -> None:
        """`assigned` is called whenever agents may have got tasks. `activity` is stirred when the bell rings."""
        self._store, self._dispatches, self._term = store, dispatches, term
        self._assigned, self._activity = assigned, activity or Activity(store)
        self._choices, self._bell, self._clock = choices, bell, clock
        self._read_at = 0.0
        self._empty_until = 0.0
        """Until when the queue stays empty if the bell does not ring, by the monotonic clock."""
        self._unsent: list[Attempt] = []
        self._unmarked: deque[tuple[float, list[Attempt]]] = deque()
        """Attempts that were sent and are not marked as dispatched, with the monotonic time at which that is due."""
        self._stored_reasons: dict[str, str] = {}

    def step(self) -> float:
        if self._unsent:
            self._publish()
        listens = self._clock.monotonic() < self._empty_until
        if listens and not self._bell(LONG_WAIT if self.interrupt and self._activity.quiet() else LISTEN):
            return 0
        self._empty_until = 0.0
        try:
            return self._assign()
        finally:
            # Only now, so that the first task after a quiet time doesn't wait for the scans that this wakes.
            if listens or not self._empty_until:
                self._activity.stir()

    def _assign(self) -> float:
        self._choices.look()
        now, room = self._clock.monotonic(), self._choices.room
        while self._unmarked and now >= self._unmarked[0][0]:
            self._mark(self._store.still_scheduled(self._unmarked[0][1]))
            self._unmarked.popleft()
        if not room and now < self._read_at:
            # The queue is read only now and then, to store why the next tasks wait.
            return LOOK_AGAIN
        self._read_at = now + READ_EVERY
        # Read no more than can be assigned: with short tasks, reading is most of the work.
        most = min(LIMIT, max(room, FEW))
        ready = self._store.ready(most)
        if not ready:
            self._mark_all()
            self._empty_until = now + READ_ANYWAY
            return 0
        chosen, waiting = self._choices.choose(self._store.in_detail(ready) if self._choices.mixed else ready)
        self._store_reasons(waiting)
        if not chosen:
            return LOOK_AGAIN
        failpoint("agent-chosen")
        try:
            answers = self._store.assign(chosen, self._term.leader, self._term.epoch)
        finally:
            self._assigned()
        failpoint("assignment-stored")
        fenced = self._fenced(answer for answer, _ in answers)
        self._unsent = [
            Attempt(one.task_id, attempt, one.agent, one.boot)
            for one, (answer, attempt) in zip(chosen, answers, strict=True)
            if answer.done
        ]
        self._log(logging.DEBUG, "assigned", self._unsent)
        self._publish()
        if len(ready) < most:
            self._mark_all()
        return LOOK_AGAIN if fenced else 0

    def _fenced(self, answers: Iterable[Answer]) -> bool:
        """Return whether an assignment was fenced. The term goes on if only an agent's lease has just ended."""
        if Answer.FENCED not in answers:
            return False
        # A command without tasks checks the epoch alone.
        self._term.check([self._store.defer([], self._term.leader, self._term.epoch)])
        return True

    def _store_reasons(self, waiting: Sequence[Deferral]) -> None:
        """Store why tasks wait, if the reason has changed."""
        words = {one.task_id: one.why for one in waiting}
        new = [one for one in waiting if one.aside or self._stored_reasons.get(one.task_id) != one.why]
        self._stored_reasons = words
        if new:
            self._term.check([self._store.defer(new, self._term.leader, self._term.epoch)])

    def _publish(self) -> None:
        if not self._unsent:
            return
        given = sorted(self._unsent, key=_boot)
        self._dispatches.publish(
            [
                Dispatch(agent, boot, [(one.task_id, one.attempt) for one in attempts])
                for (agent, boot), attempts in groupby(given, key=_boot)
            ]
        )
        failpoint("assignment-sent")
        for agent, theirs in groupby(given, key=lambda one: one.agent):
            self._log(logging.INFO, "dispatched", theirs, agent=agent)
        self._unsent = []
        failpoint("assignment-logged")
        self._unmarked.append((self._clock.monotonic() + MARK_WITHIN, given))

    def _mark_all(self) -> None:
        self._mark([attempt for _, attempts in self._unmarked for attempt in attempts])
        self._unmarked.clear()

    def _mark(self, attempts: Sequence[Attempt]) -> None:
        if attempts:
            self._term.check(self._store.dispatched(attempts, self._term.leader, self._term.epoch))

    def _log(self, level: int, what: str, attempts: Iterable[Attempt], **more: str) -> None:
        if log.isEnabledFor(level):
            log.log(level, what, extra=task_fields(attempts, epoch=self._term.epoch, **more))


def _boot(attempt: Attempt) -> tuple[str, str]:
    return attempt.agent, attempt.boot
