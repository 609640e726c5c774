"""PinnedTaskScan: tasks that only one agent may run fail when that agent is lost."""

import logging
from collections.abc import Callable, Mapping, Sequence

from common.clock import Clock
from common.contracts import Candidate
from common.domain.status import Answer
from common.domain.task import Task
from common.domain.term import Term
from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.teams.projects import Ownership
from common.process.service import Service
from common.store.tasks import TaskStore

log = logging.getLogger("dts.scans")

EVERY = 1.0
"""Seconds between two checks."""
AT_ONCE = 1000
"""About how many tasks one check fails."""
GRACE_PERIOD = 30.0
"""Seconds that an agent may be away, for example to restart."""


class PinnedTaskScan(Service):
    """Fails the tasks that are pinned to an agent which has been away for `patience` seconds.

    It checks only tasks that no agent can run. The tasks of a workflow with `onEach` name their agent in a label.
    """

    name = "pinned"

    def __init__(
        self,
        store: TaskStore,
        term: Term,
        *,
        agents: Callable[[], Sequence[Candidate]],
        clock: Clock,
        patience: float = GRACE_PERIOD,
    ) -> None:
        self._store, self._term, self._agents = store, term, agents
        self._clock, self._grace_period = clock, patience
        self._gone: dict[tuple[str, str, bool], float] = {}
        """Since when each agent has been away for a project, or its rollouts. It is away if they may not use it."""

    def step(self) -> float:
        waiting = self._store.unplaceable(per_project=100, per_line=1)
        live, now = {one.agent: one for one in self._agents()}, self._clock.monotonic()
        pinned = [(task, name) for task in waiting if (name := _missing_agent(task, live))]
        away = {(name, task.project, task.trust.in_rollout) for task, name in pinned}
        self._gone = {key: self._gone.get(key, now) for key in away}
        late = [
            (task, name)
            for task, name in pinned
            if now - self._gone[name, task.project, task.trust.in_rollout] >= self._grace_period
        ]
        if late:
            share = 1 + AT_ONCE // len(late)
            abandoned = [(other, name) for task, name in late for other in self._store.parked_with(task.task_id, share)]
            answers = self._store.abandon(abandoned, self._term.leader, self._term.epoch)
            self._term.check(answers)
            log.warning("%d tasks failed: the only agents that could run them are lost", answers.count(Answer.OK))
        # Reading a thousand tasks each second would slow the leader's other work.
        return EVERY if late else EVERY * (1 + len(waiting) // 200)


def _missing_agent(task: Task, live: Mapping[str, Candidate]) -> str:
    """Return the agent that a pinned task waits for in vain, like "web1" or "web1 with role=web"; or ''."""
    labels = dict(task.spec.labels)
    name = labels.pop(AGENT_LABEL, "")
    if name not in live or not _may_use(task, live[name].ownership):
        return name
    # A rollout has chosen the agent for its labels, and would block the runs behind it.
    lost = sorted(labels.items() - live[name].labels.items()) if task.trust.in_rollout else []
    return f"{name} with {', '.join(map('='.join, lost))}" if lost else ""


def _may_use(task: Task, machine: Ownership) -> bool:
    return machine.owner == task.project if task.trust.in_rollout else machine.serves(task.project)
