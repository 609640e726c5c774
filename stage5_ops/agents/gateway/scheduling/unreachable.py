"""UnreachableScan: takes back the unstarted tasks of direct agents that are cut off from Kafka."""

import logging
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from common.contracts import Candidate
from common.domain.messages import CANT_SEND
from common.domain.status import Answer, Status
from common.domain.term import Term
from common.process.logs import task_fields
from common.process.service import Service
from common.store import SCRIPT_BATCH_SIZE
from common.store.tasks import TaskStore
from common.text.phrases import phrase

if TYPE_CHECKING:
    from common.queues.kafka.outbox import KafkaOutbox

log = logging.getLogger("dts.scans")

SCAN_INTERVAL = 0.5
"""Seconds between two checks."""
UNREACHABLE = phrase("orders-not-stored", "Kafka does not store the messages for this agent")
"""Why such an agent is unready."""


class UnreachableScan(Service):
    """Leaves running tasks alone. If a dispatch arrives after all, the start gate refuses its attempts."""

    name = "unreachable"

    def __init__(
        self, store: TaskStore, term: Term, outbox: KafkaOutbox, *, agents: Callable[[], Sequence[Candidate]]
    ) -> None:
        self._store = store
        self._term = term
        self._outbox = outbox
        self._agents = agents
        self._unreachable: set[str] = set()

    def step(self) -> float:
        live = self._agents()
        self._outbox.retain([agent.agent for agent in live])
        # Not the outbox's list: until the assigner knows, it would give the tasks to the same agents again.
        unreachable = {agent.agent for agent in live if agent.unready in (UNREACHABLE, CANT_SEND)}
        if unreachable - self._unreachable:
            # Otherwise a task would try one unreachable agent after the other.
            self._outbox.probe()
        self._unreachable = unreachable
        if unreachable:
            self._take_back()
        return SCAN_INTERVAL

    def _take_back(self) -> None:
        unstarted = self._store.in_status(Status.DISPATCHED, SCRIPT_BATCH_SIZE)
        tasks = [task for task in unstarted if task.agent in self._unreachable]
        answers = self._store.requeue(tasks, "MOVED", self._term.leader, self._term.epoch)
        self._term.check(answer for answer, _ in answers)
        moved = [task for task, (answer, _) in zip(tasks, answers, strict=True) if answer is Answer.OK]
        if moved:
            attempts = task_fields(((task.task_id, task.attempt) for task in moved), epoch=self._term.epoch)
            log.warning("taken back from agents that Kafka does not reach: %d tasks", len(moved), extra=attempts)
