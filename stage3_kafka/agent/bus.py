"""An agent on the message bus: ControlMessageListener receives the leader's messages, BusReport sends results.

`ControlMessageListener.step` is the consumer's loop of tiny/agent.py, and BusReport is `send` of that file. Between the
two, the TaskRunner of stage 1 runs the tasks. The sizes of messages are in batching.py.

A boot is one run of an agent; its id changes at each restart. To release an attempt is to give it back to the leader
without starting it. A drain asks the agent to release all attempts that wait.
"""

import logging
import threading
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from itertools import chain

from common.clock import SystemClock
from common.contracts import Queue, QueueSubscription, Report
from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.messages import (
    Cancel,
    ControlMessage,
    Dispatch,
    Drain,
    LogUpdate,
    ReturnedAttempt,
    StartedAttempt,
    StatusUpdate,
    Update,
    split_batches,
    update_size,
)
from common.domain.task import Task
from common.process.failpoints import failpoint
from common.process.logs import task_fields
from common.process.service import INTERRUPTIBLE_WAIT, Service, interrupt_of
from stage1_mvp.agent.batches import output_batches
from stage1_mvp.agent.running_tasks import RunningAttempts
from stage2_zk.agent.inbox import AssignedAttempts
from stage3_kafka.agent.batching import (
    MAX_MESSAGES_PER_RECEIVE,
    MAX_WAITING_ATTEMPTS,
    PAUSE_AFTER_RECEIVE,
    RECEIVE_TIMEOUT,
    split_output,
)
from stage3_kafka.agent.send_check import SendCheck

log = logging.getLogger("dts.listener")


class ControlMessageListener(Service):
    """Handles the leader's control messages: adds new attempts to `assigned`, stops cancelled attempts, and releases
    waiting attempts if the agent is drained.

    `listening` is set when messages can reach this agent. The agent must not register before that.
    """

    name = "listener"

    def __init__(
        self,
        inbox: QueueSubscription[ControlMessage],
        assigned: AssignedAttempts,
        running_attempts: RunningAttempts,
        report: Report,
    ) -> None:
        self._inbox = inbox
        self._assigned_attempts = assigned
        self._running_attempts = running_attempts
        self._report = report
        self.listening = threading.Event()
        self.draining = threading.Event()
        self.interrupt = interrupt_of(inbox)

    def step(self) -> float:
        """Receive a batch of control messages, handle them, and acknowledge them."""
        self._inbox.open()
        self.listening.set()
        timeout = INTERRUPTIBLE_WAIT if self.interrupt else RECEIVE_TIMEOUT
        messages = self._inbox.take(MAX_MESSAGES_PER_RECEIVE, timeout)
        if not messages:
            return 0
        failpoint("work-received")  # tests can crash the agent here
        for message in messages:
            # The topic may still have messages for an earlier boot of this agent.
            if message.body.boot == self._assigned_attempts.boot:
                self._handle(message.body)
        # If this process dies now, the leader sends the messages again.
        self._inbox.ack()
        return PAUSE_AFTER_RECEIVE

    def close(self) -> None:
        self._inbox.close()

    def release_unstarted(self) -> None:
        """Release the attempts that have not started, so that other agents can run them."""
        waiting = self._assigned_attempts.release_waiting()
        if waiting:
            log.info("returning %d tasks that were not started", len(waiting), extra=task_fields(waiting))
            self._report.returned(waiting)

    def _handle(self, message: ControlMessage) -> None:
        """Queue dispatched attempts, stop cancelled ones, or release the waiting ones for a drain."""
        match message:
            case Dispatch():
                self._queue_dispatched(message)
            case Cancel():
                self._assigned_attempts.remove(message.tasks)
                for task_id, attempt in message.tasks:
                    self._running_attempts.cancel(task_id, attempt)
            case Drain():
                self.draining.set()
                self.release_unstarted()
            case _:
                log.warning("unknown order: %s", message.kind)

    def _queue_dispatched(self, dispatch: Dispatch) -> None:
        """Add the attempts that the leader has assigned to this agent to those that wait for a free slot."""
        # The leader sends tasks again, so an earlier drain is over.
        self.draining.clear()
        if log.isEnabledFor(logging.DEBUG):
            log.debug("assigned", extra=task_fields(dispatch.tasks))
        if len(self._assigned_attempts) >= MAX_WAITING_ATTEMPTS:
            return  # the leader will send the dispatch again
        # `add` skips and returns the attempts that this agent has given back to the leader earlier.
        already_released = self._assigned_attempts.add(dispatch.tasks)
        # The leader still sends them, so report again that they were given back.
        if already_released:
            self._report.returned(already_released)


class BusReport:
    """A Report that sends over the message bus. Its status updates are numbered, and heartbeats contain the last
    number.
    """

    def __init__(
        self,
        status: Queue[StatusUpdate],
        logs: Queue[LogUpdate],
        agent: str,
        boot_id: str,
        *,
        check: SendCheck | None = None,
    ) -> None:
        """Set up the sending of an agent's starts and results to the queue `status`, and of task output to `logs`.

        `check` records failed sends, so that an agent which can't reach the bus gets no new tasks.
        """
        self._status_queue = status
        self._log_queue = logs
        self._agent = agent
        self._boot_id = boot_id
        self._lock = threading.Lock()
        self._last_update_number = 0
        self._reported_running: set[tuple[str, int]] = set()
        """The attempts whose start was sent, and whose result was not."""
        self._outage_tracker = check or SendCheck(SystemClock())
        self.on_results_sent: Callable[[Sequence[FinishedAttempt], int], None] = lambda *_: None
        """Called with the results that were sent, and the number of the last update."""

    @property
    def last_update_number(self) -> int:
        """The number of the last status update, which may still be on its way."""
        return self._last_update_number

    def started(self, attempts: Sequence[tuple[Task | Attempt, float]]) -> None:
        """Report that these attempts are running, each with the seconds since its start."""
        with self._outage_tracker.record_outcome("starts"):
            self._send([[StartedAttempt(task, seconds)] for task, seconds in attempts])
        self._reported_running.update([(task.task_id, task.attempt) for task, _ in attempts])

    def returned(self, attempts: Sequence[Task | Attempt]) -> None:
        """Report that these attempts were released without being started."""
        self._send([[ReturnedAttempt(task)] for task in attempts])

    def logs(self, chunks: Sequence[LogChunk]) -> None:
        """Send the output of tasks. Each batch has a time limit of its own."""
        # The result of a task with much output is sent only after the last of that output (`is_final`). If that can't
        # be sent, the agent can't report the result, which counts as an outage. Live output delays no result.
        delays_results = any(chunk.is_final for chunk in chunks)
        track_failure = self._outage_tracker.record_outcome("final output") if delays_results else nullcontext()
        with track_failure:
            for batch in output_batches(chunks):
                self._log_queue.put(map(LogUpdate, batch))

    def finished(self, results: Sequence[FinishedAttempt]) -> None:
        """Send the results of finished attempts. Long output goes first, in messages of its own."""
        long_output, short_results = split_output(results)
        # A success also clears an outage of "starts". If a start could not be sent and the task has ended since, that
        # start goes out here, and `started` may not be called again to clear the outage.
        with self._outage_tracker.record_outcome("results"), self._outage_tracker.record_outcome("starts"):
            self.logs(long_output)
            self._send([self._updates_for_result(finished) for finished in short_results])
        if short_results:
            self.on_results_sent(short_results, self._last_update_number)
        self._reported_running.difference_update(
            [(finished.task.task_id, finished.task.attempt) for finished in short_results]
        )

    def send_empty_update(self) -> None:
        """Send an update that has only a number. Once that is stored, no earlier update is on its way."""
        self._send([[]])

    def _updates_for_result(self, finished: FinishedAttempt) -> list[Update]:
        """Return the result, preceded by a start update if the attempt ended before one was sent."""
        start_was_sent = (finished.task.task_id, finished.task.attempt) in self._reported_running
        never_ran = finished.seconds == 0
        if start_was_sent or never_ran:
            return [finished]
        return [StartedAttempt(finished.task, finished.seconds), finished]

    def _send(self, groups: Sequence[Sequence[Update]]) -> None:
        """Pack the updates into few numbered messages, and send those.

        The updates of one group stay in one message, so no task-manager stores only a part of them.
        """
        for batch in split_batches(groups, _total_bytes):
            updates = list(chain.from_iterable(batch))
            with self._lock:
                self._last_update_number += 1
                message = StatusUpdate(self._agent, self._boot_id, self._last_update_number, updates)
            # One by one, so that each message has a time limit of its own.
            self._status_queue.put([message])


def _total_bytes(updates: Sequence[Update]) -> int:
    return sum(map(update_size, updates))
