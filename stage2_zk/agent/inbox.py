"""The tasks that a leader assigned to this agent, and the inbox that asks for permission to start them.

From stage 3 on, a ControlMessageListener adds the attempts in the leader's dispatches to AssignedAttempts. In stage 2,
QueuedAssignments reads the dispatches itself. A boot is one run of an agent, and each attempt is assigned to one boot.

An attempt starts only after the store has granted it, that is, allowed it to start. To release an attempt is to give it
back to the scheduler without starting it.
"""

import logging
import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any

from common.clock import Clock
from common.contracts import Queue, Report
from common.domain.attempt import Attempt, FinishedAttempt, corrupt_task_result
from common.domain.errors import CorruptTask
from common.domain.messages import Dispatch
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.process.failpoints import failpoint
from common.store.codec import decode_task
from stage1_mvp.agent.inbox import LOST_GRANT_CHECK_INTERVAL, requeue_lost_grants

if TYPE_CHECKING:
    from common.store.tasks import TaskStore

log = logging.getLogger("dts.inbox")

RequestStart = Callable[[Sequence[Attempt], str, str], Sequence[tuple[Answer, dict[str, Any]]]]
"""A function that asks whether a boot of an agent may start these attempts.

It asks the store, or a task-manager by RPC (task_service.Gate).
"""
MAX_REMEMBERED_ATTEMPTS = 10_000
"""How many started and how many released attempts to remember, so that a repeated message starts none of them."""
MAX_MESSAGES_PER_READ = 100
"""Each message can name many tasks."""


class AssignedAttempts:
    """The attempts that wait for permission to start. Thread-safe.

    Each attempt is listed once, however many messages name it.
    """

    def __init__(self, agent: str, boot_id: str) -> None:
        self.agent = agent
        self.boot = boot_id
        self._changed = threading.Condition()
        self._waiting: OrderedDict[Attempt, None] = OrderedDict()
        """The attempts that wait for a free slot, oldest first. Each OrderedDict here serves as an ordered set."""
        self._requested: Sequence[Attempt] = ()
        """The attempts that `take` has returned, and whose request for permission is not answered yet."""
        self._started: OrderedDict[Attempt, None] = OrderedDict()
        """The recently started attempts. A repeated message must not start them again."""
        self._released: OrderedDict[Attempt, None] = OrderedDict()
        """The attempts that were recently given back to the scheduler. They must not start here either."""
        self._last_taken_at = time.monotonic()
        self.interrupt: Callable[[], None] | None = self._wake
        """Ends the wait of `take`."""

    def __len__(self) -> int:
        return len(self._waiting)

    def add(self, tasks: Iterable[tuple[str, int]]) -> list[Attempt]:
        """Queue attempts to be started, each given as (task id, attempt number).

        Messages can repeat, so this skips attempts that have started, or whose start is being requested. It also skips
        released attempts: those that the agent has given back to the scheduler. It returns the released ones, so that
        the caller can report their release again.
        """
        already_released: list[Attempt] = []
        with self._changed:
            requested = set(self._requested)
            for attempt in self._to_attempts(tasks):
                if attempt in self._released:
                    already_released.append(attempt)
                elif attempt not in self._started and attempt not in requested:
                    self._waiting[attempt] = None
            if self._waiting:
                self._changed.notify()
        return already_released

    def take(self, limit: int, timeout: float = 0.0) -> Sequence[Attempt]:
        """Remove and return up to `limit` waiting attempts, oldest first. Blocks up to `timeout` seconds if none waits.

        The caller then asks the store for permission to start them, and they are kept in `_requested` meanwhile.
        Before the next `take`, call `record_reply` with the reply, or `put_back_requested` if no reply came.
        """
        with self._changed:
            if not self._waiting and timeout > 0:
                self._changed.wait(timeout)
            if self._waiting:
                self._last_taken_at = time.monotonic()
            oldest: list[Attempt] = []
            while self._waiting and len(oldest) < limit:
                attempt, _ = self._waiting.popitem(last=False)
                oldest.append(attempt)
            self._requested = oldest
            return oldest

    def record_reply(self, started: Iterable[Attempt], postponed: Sequence[Attempt] = ()) -> None:
        """Record which of the requested attempts the store has allowed to start.

        The attempts in `started` may start. Those in `postponed` wait again, at the front of the queue.
        """
        with self._changed:
            if postponed:
                self._waiting = OrderedDict.fromkeys([*postponed, *self._waiting])
            # This also forgets the attempts that were refused.
            self._requested = ()
            _add_to_history(self._started, started)

    def put_back_requested(self) -> None:
        """Let the taken attempts wait again, because the request to start them got no reply."""
        self.record_reply((), self._requested)

    def release_waiting(self) -> list[Attempt]:
        """Remove and return all waiting attempts, and make sure that they never start on this agent."""
        with self._changed:
            removed = list(self._waiting)
            self._waiting.clear()
            _add_to_history(self._released, removed)
            return removed

    def release_unknown(self, attempts: Iterable[Attempt]) -> list[Attempt]:
        """Release and return those of these attempts that neither wait here, nor are requested, nor have started.

        For example, the store grants an attempt, but its reply is lost, and a second request is refused. The agent
        drops the attempt, while the store may count it as RUNNING. Before stage 5 reports that it never started, it
        calls this method, so that a late message can't start it after all.
        """
        with self._changed:
            unknown = []
            for attempt in attempts:
                is_known = attempt in self._waiting or attempt in self._requested or attempt in self._started
                if not is_known:
                    unknown.append(attempt)
            _add_to_history(self._released, unknown)
            return unknown

    def remove(self, tasks: Iterable[tuple[str, int]]) -> None:
        """Remove the attempts that a message names, if they are still waiting."""
        with self._changed:
            for attempt in self._to_attempts(tasks):
                self._waiting.pop(attempt, None)

    def waiting(self) -> set[Attempt]:
        """Return all attempts that have neither been started nor refused."""
        with self._changed:
            return {*self._waiting, *self._requested}

    def idle_seconds(self) -> float:
        """Return how many seconds ago attempts were last taken."""
        return time.monotonic() - self._last_taken_at

    def was_started(self, attempt: Attempt) -> bool:
        """Return whether the attempt is among the last MAX_REMEMBERED_ATTEMPTS that got permission to start."""
        with self._changed:
            return attempt in self._started

    def _wake(self) -> None:
        with self._changed:
            self._changed.notify()

    def _to_attempts(self, tasks: Iterable[tuple[str, int]]) -> Iterator[Attempt]:
        """Convert pairs of task id and attempt number to attempts of this agent."""
        return (Attempt(task_id, number, self.agent, self.boot) for task_id, number in tasks)


def _add_to_history(history: OrderedDict[Attempt, None], attempts: Iterable[Attempt]) -> None:
    """Add attempts to an ordered set, and drop its oldest entries beyond MAX_REMEMBERED_ATTEMPTS."""
    history.update(dict.fromkeys(attempts))
    while len(history) > MAX_REMEMBERED_ATTEMPTS:
        history.popitem(last=False)


class AssignedInbox:
    """Inbox for agents that get their tasks from a leader. `take` is called from one thread.

    Messages are only hints. The replies of `start` decide which attempts run, and contain their tasks. `decode` reads
    the task in such a reply, and raises CorruptTask if its data is invalid.
    """

    def __init__(
        self,
        assigned: AssignedAttempts,
        start: RequestStart,
        report: Report,
        *,
        decode: Callable[[dict[str, Any]], Task] = decode_task,
    ) -> None:
        self._assigned = assigned
        self._request_start = start
        self._report = report
        self._decode = decode
        self.interrupt = assigned.interrupt

    def take(self, limit: int, timeout: float) -> Sequence[Task]:
        """Request permission to start up to `limit` assigned attempts, and return the tasks that may start.

        Blocks up to `timeout` seconds if no attempt is waiting.
        """
        requested = self._assigned.take(limit, timeout)
        if not requested:
            return []
        try:
            replies = self._request_start(requested, self._assigned.agent, self._assigned.boot)
            failpoint("start-granted")  # tests can crash the agent here
        except Exception:
            # Ask again later. If the attempts were granted and only the reply was lost, the next call grants them
            # again.
            self._assigned.put_back_requested()
            raise
        return self._handle_replies(requested, replies)

    def _handle_replies(
        self, requested: Sequence[Attempt], replies: Sequence[tuple[Answer, dict[str, Any]]]
    ) -> list[Task]:
        """Return the tasks that may start. Each reply has the answer for one attempt, and the fields of its task.

        A refused attempt is dropped, and one whose task has invalid data is reported as failed.
        """
        granted: list[Task] = []
        failed: list[FinishedAttempt] = []
        postponed: list[Attempt] = []
        for attempt, (answer, fields) in zip(requested, replies, strict=True):
            log_fields = {"task_id": attempt.task_id, "attempt": attempt.attempt}
            # This task's large values did not fit into the reply, so it is requested again.
            if answer is Answer.FULL:
                postponed.append(attempt)
                continue
            # `done` means that the store has allowed the start, now or in an earlier try of this request.
            if not answer.done:
                log.info("not started: %s", answer, extra=log_fields)
                continue
            try:
                granted.append(self._decode(fields))
            except CorruptTask as error:
                log.warning("failed, because its data is invalid: %s", error, extra=log_fields)
                failed.append(corrupt_task_result(attempt, error))
        # Attempts with invalid data count too: they were granted, and must not be requested again.
        started = (attempt for attempt, (answer, _) in zip(requested, replies, strict=True) if answer.done)
        self._assigned.record_reply(started, postponed)
        if failed:
            self._report.finished(failed)
        return granted


class QueuedAssignments(AssignedAttempts):
    """Assigned attempts that come from the agent's queue in Redis.

    `take` first reads new messages. Every two seconds it also checks the store, in case a message was lost.

    `in_flight` returns the attempts that the agent runs or has not reported yet. `take` is called from one thread, so
    no attempt is requested or started while `take` compares the agent's attempts with the store.
    """

    def __init__(
        self,
        agent: str,
        boot_id: str,
        queue: Queue[Dispatch],
        store: TaskStore,
        *,
        in_flight: Callable[[], set[Attempt]],
        clock: Clock,
    ) -> None:
        super().__init__(agent, boot_id)
        self._queue = queue
        self._store = store
        self._in_flight = in_flight
        self._clock = clock
        # An idle agent calls `take` with a long timeout if `interrupt` can end the wait. But here `take` waits in
        # Redis, where the inherited `interrupt` has no effect, and it must return often to check the store. With None,
        # the agent uses a short timeout.
        self.interrupt = None
        self._next_store_check_at = 0.0

    def take(self, limit: int, timeout: float = 0.0) -> Sequence[Attempt]:
        """Read new dispatches from the agent's queue, then return up to `limit` waiting attempts."""
        if self._clock.monotonic() >= self._next_store_check_at:
            self._reconcile_with_store()
            self._next_store_check_at = self._clock.monotonic() + LOST_GRANT_CHECK_INTERVAL
        if len(self) < limit:
            # Wait for messages only if no attempt is waiting here.
            receive_timeout = timeout if len(self) == 0 else 0
            self._receive_dispatches(receive_timeout)
        return super().take(limit)

    def _receive_dispatches(self, timeout: float) -> None:
        """Wait up to `timeout` seconds for messages from the leader, and queue the attempts that they assign."""
        messages = self._queue.take(MAX_MESSAGES_PER_READ, timeout)
        if not messages:
            return
        failpoint("work-received")  # tests can crash the agent here
        for message in messages:
            # The queue may still have dispatches for an earlier boot of this agent.
            if message.body.boot == self.boot:
                self.add(message.body.tasks)
        # If this process dies now, no task is lost: the next check of the store finds these attempts.
        self._queue.ack()

    def _reconcile_with_store(self) -> None:
        """Handle the attempts that the store lists for this boot, but that the agent neither runs nor has waiting.

        If such an attempt has not started, its dispatch was lost, so it is added to the waiting attempts now.

        If it has started, either the reply that granted it was lost, or Redis crashed and lost its result. It may have
        run already, so its task is requeued for a new attempt.
        """
        # Read the agent's attempts before the store's, so that a task that ends in between does not seem unknown.
        known = self._in_flight() | self.waiting()
        tasks = [task for task in self._store.in_flight_tasks(self.agent) if task.boot == self.boot]
        unknown = [task for task in tasks if Attempt.of(task) not in known]
        # A task that is not RUNNING in the store may still have started here, if Redis has lost that write.
        started = [task for task in unknown if task.status is Status.RUNNING or self.was_started(Attempt.of(task))]
        self.add((task.task_id, task.attempt) for task in unknown if task not in started)
        requeue_lost_grants(self._store, started, self.agent)
