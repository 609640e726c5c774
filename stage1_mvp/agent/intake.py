"""Intake: submits the tasks that people push into queue:tasks.

This is `brpop` of tiny_agent.py in three steps: take a message, store its task, and only then acknowledge the message.
"""

import logging
from collections.abc import Sequence

from redis import Redis

from common.contracts import Message, Queue
from common.domain.errors import BadMessage, InvalidTask
from common.domain.ids import IdGenerator
from common.domain.status import Answer
from common.domain.task import Submission
from common.features.admission.admit import admit_new_tasks, why_id_is_foreign
from common.features.basic_store import BasicStore
from common.process.failpoints import failpoint
from common.process.logs import log_by_outcome
from common.process.service import INTERRUPTIBLE_WAIT, Service, interrupt_of
from common.queues.redis.list import RedisListQueue
from common.startup.resources import Resources
from dts_client.status import Submitted

log = logging.getLogger("dts.intake")

MAX_MESSAGES_PER_STEP = 100
"""How many messages one step takes."""
RECEIVE_TIMEOUT = 0.3
"""How long one step waits for messages, in seconds, if the wait can't be interrupted."""
QUEUE_FULL_RETRY_INTERVAL = 0.5
"""Seconds between two attempts to submit tasks while the task queue is full."""


class Intake(Service):
    """Submits each message as `dts submit` would.

    A task without a taskId gets the id of its message, so a message that is delivered again creates no second task.
    """

    name = "intake"

    def __init__(self, queue: Queue[Submission], store: BasicStore, agent: str, ids: IdGenerator) -> None:
        """Create the service that reads submissions from `queue`, and saves them in `store` as new tasks."""
        self._queue = queue
        self._store = store
        self._agent = agent
        self._ids = ids
        self._unsubmitted: Sequence[Message[Submission]] = []
        self._task_queue_was_full = False
        self.interrupt = interrupt_of(queue)
        """A shutdown calls this function to end a blocking read of the queue."""

    def step(self) -> float:
        """Receive messages, submit their tasks, and acknowledge them. Returns the seconds until the next step."""
        messages = self._unsubmitted or self._queue.take(MAX_MESSAGES_PER_STEP, self._receive_timeout())
        if messages:
            # (1) Redis keeps the messages until `ack`. If the agent dies here, its next boot gets them again.
            self._unsubmitted = messages  # kept in case `_submit` raises
            self._unsubmitted = self._submit(messages)
            self._log_if_queue_full_changed()
            if self._unsubmitted:
                return QUEUE_FULL_RETRY_INTERVAL
        # Acknowledge even without messages, because `take` may have moved invalid ones to the dead-letter list.
        self._queue.ack()
        return 0

    def _receive_timeout(self) -> float:
        """Return how many seconds to wait for messages. The wait may be long if a shutdown can interrupt it."""
        return INTERRUPTIBLE_WAIT if self.interrupt else RECEIVE_TIMEOUT

    def _submit(self, messages: Sequence[Message[Submission]]) -> list[Message[Submission]]:
        """Submit the tasks. Returns the messages that have to wait, because the task queue is full."""
        admitted = self._reject_invalid(messages)
        submissions = [_submission_with_id(message) for message in admitted]
        failpoint("push-received")  # tests can crash the process here
        # A message that waited for its project's quota would hold up the messages of all other projects.
        replies = self._store.submit(submissions, f"{self._agent}/intake", self._ids, quotas=False)
        failpoint("push-stored")
        attempt_number = 0  # no attempt has started yet
        outcomes = [(submitted.answer, submitted.task_id, attempt_number) for submitted in replies]
        log_by_outcome(log, "submitted from queue:tasks", outcomes)
        return self._reject_or_defer_refused(admitted, replies)

    def _reject_or_defer_refused(
        self, admitted: Sequence[Message[Submission]], replies: Sequence[Submitted]
    ) -> list[Message[Submission]]:
        """Handle the messages whose task the store has refused. `replies` has the store's reply for each message.

        A message that can never succeed goes to the dead-letter list. Returns those that only found the queue full.
        """
        deferred = []
        for message, submitted in zip(admitted, replies, strict=True):
            if submitted.answer is Answer.CONFLICT:
                # The id has the prefix of another project, or else a task with other fields has it already.
                foreign_id_error = why_id_is_foreign(self._store, submitted.task_id, message.body.project)
                reason = foreign_id_error or f"task {submitted.task_id!r} exists already with another body"
                self._queue.reject(message, reason)
            elif submitted.answer is Answer.NOT_FOUND:
                # With this answer, `task_id` is the id of the missing task.
                self._queue.reject(message, f"it needs the task {submitted.task_id!r}, which does not exist")
            elif submitted.answer is Answer.FULL:
                deferred.append(message)
        return deferred

    def _reject_invalid(self, messages: Sequence[Message[Submission]]) -> list[Message[Submission]]:
        """Move the messages whose task is not admitted to the dead-letter list. Returns the other messages.

        These checks need the store. The message's own fields were checked when it was decoded.
        """
        admitted = []
        for message in messages:
            try:
                admit_new_tasks(self._store, [message.body])
            except InvalidTask as error:
                self._queue.reject(message, str(error))
            else:
                admitted.append(message)
        return admitted

    def close(self) -> None:
        self._queue.close()

    def _log_if_queue_full_changed(self) -> None:
        is_full = bool(self._unsubmitted)
        if is_full == self._task_queue_was_full:
            return
        self._task_queue_was_full = is_full
        if is_full:
            log.warning("pushed tasks wait: the task queue is full")
        else:
            log.warning("the task queue has room again")


def open_submission_queue(resources: Resources, redis: Redis, consumer: str) -> Queue[Submission]:
    """Return the Redis list into which clients push new tasks, as a Queue.

    `redis` must be a blocking client. Unacknowledged messages are delivered again to the next reader with the same
    `consumer` name, so processes that take over from each other must use the same name.
    """
    keys = resources.keys
    return RedisListQueue(redis, keys, keys.tasks_queue, consumer, ids=resources.ids, encode=encode, decode=decode)


def _submission_with_id(message: Message[Submission]) -> Submission:
    """Return the message's submission. If it has no task id, it gets the id of the message."""
    submission = message.body
    if submission.task_id:
        return submission
    return submission.model_copy(update={"task_id": message.id})


def decode(raw: bytes) -> Submission:
    """Parse a pushed message. Raises BadMessage, whose text says what is wrong."""
    try:
        return Submission.parse(raw)
    except InvalidTask as error:
        raise BadMessage(str(error)) from error


def encode(submission: Submission) -> str:
    """Return the JSON that a person would push."""
    return submission.model_dump_json(by_alias=True, exclude_defaults=True)
