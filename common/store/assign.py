"""The leading scheduler gives a waiting task to an agent, or stores why the task waits.

The epoch is the fencing token of a leader's term: the scripts answer FENCED to a leader with an old one. A parked task
waits outside the queue, in a wait queue with all tasks that need the same agents.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from typing import NamedTuple

from common.domain.attempt import Attempt
from common.domain.status import ANSWERS, Answer, Status
from common.domain.task import Task
from common.redis_client.connect import redis_errors
from common.store import SCRIPT_BATCH_SIZE
from common.store.base import BaseWriter, ScriptInput, decode_answers, encode_epoch
from common.store.codec import PLACEMENT_FIELDS, decode_for_placement
from common.store.reasons import encode_placement_reason_id, encode_wait_reason
from common.text.phrases import encode_phrases, values_of

EVICTION_TTL = 86_400
"""Seconds for which an evicted boot is remembered. No process should be suspended for longer."""


@dataclass(frozen=True, slots=True)
class Assignment:
    """The decision to run a task on an agent's boot. `why` explains it, as JSON.

    `why` can be a Phrase, whose values are the messages in the JSON. The same is true for `why` of a Deferral.
    """

    task_id: str
    agent: str
    boot_id: str
    max_in_flight: int = 1_000_000
    """The agent's limit. This task counts towards it."""
    why: str = ""


@dataclass(frozen=True, slots=True)
class Deferral:
    """Why a ready task can't run now, as JSON, and for how many seconds it leaves the queue."""

    task_id: str
    why: str
    delay: float = 0.0
    requirements_digest: str = ""
    """If it is set, the leader parks the task instead, with all others that have this digest."""


class WakeRequest(NamedTuple):
    """A request to move tasks from a wait queue back to the queue."""

    wait_queue: str
    wanted: int
    """How many of its tasks should be in the queue of ready tasks afterwards."""
    why: str = ""
    """Why no agent fits its tasks; empty if an agent fits."""


class WakeResult(NamedTuple):
    """The result of a WakeRequest."""

    answer: Answer
    enqueued: int
    still_parked: int
    """How many more tasks the wait queue has, behind the wanted ones."""


class AssignOperations(BaseWriter):
    """The operations of the leading scheduler, and of operators who drain agents."""

    def ready_tasks(self, limit: int = SCRIPT_BATCH_SIZE, *, among: Sequence[str] = ()) -> list[Task]:
        """Return up to `limit` ready tasks in the order of the queue, without their content.

        The queue is only a hint: `assign` checks whether the tasks still wait. A task with invalid data is returned
        with default values, so that an agent gets it and reports the error. Otherwise it would block the queue.

        If `among` has task ids, only those tasks are returned, from any position in the queue.
        """
        keys = [self.keys.pending, self.keys.task_prefix, *map(self.keys.task, among[:limit])]
        rows = self._scripts.call("ready", "", keys, [limit, *PLACEMENT_FIELDS])
        # The script returns only the id if a task's key is not a hash.
        no_fields = [""] * len(PLACEMENT_FIELDS)
        tasks = []
        for task_id, *values in rows:
            texts = [value or "" for value in values]
            tasks.append(decode_for_placement(task_id, texts or no_fields))
        return tasks

    def assign(self, assignments: Sequence[Assignment], actor: str, epoch: int) -> list[tuple[Answer, int]]:
        """Give tasks to agents: PENDING -> SCHEDULED. Only the leader calls this.

        Returns the answer and the number of the current attempt for each task.
        """

        def encode(assignment: Assignment) -> ScriptInput:
            task_id = assignment.task_id
            agent = assignment.agent
            keys = [*self.keys.task_and_history(task_id), self.keys.agent(agent), self.keys.in_flight_tasks(agent)]
            reason_id = encode_placement_reason_id(assignment.why)
            args = [task_id, agent, assignment.boot_id, assignment.max_in_flight, assignment.why, reason_id]
            return keys, args

        replies = self._call_in_batches(
            "assign",
            actor,
            [self.keys.epoch, self.keys.pending, self.keys.drained, self.keys.quarantined, self.keys.known_agents],
            [encode_epoch(epoch)],
            map(encode, assignments),
        )
        return [(ANSWERS[answer], int(attempt)) for answer, attempt in replies]

    def defer(self, deferrals: Sequence[Deferral], actor: str, epoch: int) -> Answer:
        """Store why these ready tasks wait. Only the leader calls this. Returns OK or FENCED.

        A task with `delay` leaves the queue for that many seconds, and `promote` puts it back afterwards.
        """
        keys = [self.keys.epoch, self.keys.pending, self.keys.delayed, self.keys.unplaceable]
        args: list[str | int] = [encode_epoch(epoch)]
        for deferral in deferrals:
            keys.append(self.keys.task(deferral.task_id))
            delay_ms = int(deferral.delay * 1000)
            # `why` is an English text that carries the translatable messages in it. Store their translation ids too.
            message_ids = encode_phrases(values_of(deferral.why))
            args += [deferral.task_id, delay_ms, deferral.why, message_ids]
        return Answer(self._scripts.call("defer", actor, keys, args))

    def park(self, deferrals: Sequence[Deferral], actor: str, epoch: int) -> tuple[Answer, list[str]]:
        """Move ready tasks that no agent can take now out of the queue, into wait queues, until `wake` is called.

        Tasks are grouped into wait queues by their requirements. Large workflows may get separate queues, for fairness.
        Returns OK and the names of the queues used, or FENCED if the caller is no longer the leader.
        """
        encode_reason = cache(encode_wait_reason)

        def encode(deferral: Deferral) -> ScriptInput:
            keys = [self.keys.task(deferral.task_id)]
            args = [deferral.task_id, deferral.requirements_digest, encode_reason(deferral.why)]
            return keys, args

        shared_keys = [self.keys.epoch, self.keys.pending]
        replies = self._call_in_batches("park", actor, shared_keys, [encode_epoch(epoch)], map(encode, deferrals))
        if [Answer.FENCED] in replies:
            return Answer.FENCED, []
        wait_queues = set()
        for _answer, *names in replies:
            wait_queues.update(names)
        return Answer.OK, sorted(wait_queues)

    def wake(self, wakes: Sequence[WakeRequest], actor: str, epoch: int) -> list[WakeResult]:
        """Put the first tasks of these wait queues into the queue of ready tasks, if they are not there yet.

        Only the leader calls this.
        """
        items = ((list[str](), [wait_queue, wanted, encode_wait_reason(why)]) for wait_queue, wanted, why in wakes)
        replies = self._call_in_batches("wake", actor, [self.keys.epoch], [encode_epoch(epoch)], items)
        return [WakeResult(Answer(answer), enqueued, still_parked) for answer, enqueued, still_parked in replies]

    def abandon(self, tasks: Sequence[tuple[str, str]], actor: str, epoch: int) -> list[Answer]:
        """Fail tasks that only a lost agent could run: PENDING -> FAILED. Only the leader calls this.

        `tasks` are pairs of a task id and the id of that agent.
        """
        items = ((self.keys.task_and_history(task_id), [task_id, agent]) for task_id, agent in tasks)
        shared_keys = [self.keys.epoch, self.keys.pending, self.keys.delayed]
        return decode_answers(self._call_in_batches("abandon", actor, shared_keys, [encode_epoch(epoch)], items))

    def mark_dispatched(self, attempts: Sequence[Attempt], actor: str, epoch: int) -> list[Answer]:
        """Record that these attempts were sent to their agents: SCHEDULED -> DISPATCHED. Only the leader calls this."""
        keys = self.keys
        items = ((keys.task_and_history(attempt.task_id), [attempt.task_id, attempt.attempt]) for attempt in attempts)
        replies = self._call_in_batches("dispatched", actor, [keys.epoch], [encode_epoch(epoch)], items)
        return decode_answers(replies)

    def still_scheduled(self, attempts: Sequence[Attempt]) -> list[Attempt]:
        """Return the attempts whose tasks are still SCHEDULED. This check costs much less than `mark_dispatched`."""
        if not attempts:
            return []
        task_ids = [attempt.task_id for attempt in attempts]
        with redis_errors():
            scores = self._redis.zmscore(self.keys.index(Status.SCHEDULED), task_ids)
        return [attempt for attempt, score in zip(attempts, scores, strict=True) if score is not None]

    def evict(self, agent: str, boot_id: str, actor: str, epoch: int) -> Answer:
        """Revoke the agent's lease for good, so that its process with this boot id can't run tasks any more.

        Only the leader calls this. Returns OK, SAME or FENCED.
        """
        keys = [self.keys.epoch, self.keys.agent(agent), self.keys.evicted]
        return Answer(self._scripts.call("evict", actor, keys, [encode_epoch(epoch), boot_id, EVICTION_TTL * 1000]))

    def drain(self, agent: str, actor: str) -> Answer:
        """Give the agent no new tasks until `resume`. Its running tasks continue."""
        return self._block_agent(agent, actor, "drain")

    def resume(self, agent: str, actor: str) -> Answer:
        """Give the agent new tasks again, after a drain or a quarantine."""
        return self._block_agent(agent, actor, "resume")

    def quarantine(self, agent: str, seconds: float, actor: str) -> Answer:
        """Give the agent no new tasks for the next `seconds`."""
        return self._block_agent(agent, actor, "quarantine", int(seconds * 1000))

    def _block_agent(self, agent: str, actor: str, action: str, *args: int) -> Answer:
        """Change whether the agent gets new tasks. `action` is "drain", "quarantine" or "resume"."""
        keys = [self.keys.drained, self.keys.quarantined]
        return Answer(self._scripts.call("block_agent", actor, keys, [agent, action, *args]))
