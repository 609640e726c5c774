"""PinnedTaskScan: tasks that only one agent may run fail when that agent is lost.

While no agent can run them, such tasks are parked: they wait outside the queue, in one wait queue for each set
of requirements (parking.py). A rollout is a workflow that runs its steps on each of several agents.
"""

import logging
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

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

SCAN_INTERVAL = 1.0
"""Seconds between two checks."""
MAX_TASKS_PER_SCAN = 1000
"""About how many tasks one check fails."""
GRACE_PERIOD = 30.0
"""Seconds that an agent may be away, for example to restart."""
MAX_SAMPLES_PER_PROJECT = 100
SAMPLES_PER_INTERVAL = 200
"""Each time a check has read this many tasks, the pause after it grows by SCAN_INTERVAL."""


class _Absence(NamedTuple):
    """An agent that a project, or its rollouts, can't use now."""

    agent: str
    project: str
    in_rollout: bool


class PinnedTaskScan(Service):
    """Fails the tasks that are pinned to an agent which has been away for `grace_period` seconds.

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
        grace_period: float = GRACE_PERIOD,
    ) -> None:
        self._store = store
        self._term = term
        self._agents = agents
        self._clock = clock
        self._grace_period = grace_period
        self._absent_since: dict[_Absence, float] = {}

    def step(self) -> float:
        """Fail the tasks that are pinned to an agent which has been away for longer than the grace period."""
        # All tasks of a wait queue need the same agent, so one sample of each is enough. The others fail with it.
        samples = self._store.unplaceable(per_project=MAX_SAMPLES_PER_PROJECT, per_line=1)
        overdue = self._find_overdue(samples)
        if not overdue:
            # Reading a thousand tasks each second would slow the leader's other work.
            return SCAN_INTERVAL * (1 + len(samples) // SAMPLES_PER_INTERVAL)
        tasks_per_wait_queue = 1 + MAX_TASKS_PER_SCAN // len(overdue)
        abandoned = []
        for task, agent in overdue:
            task_ids = self._store.parked_with(task.task_id, tasks_per_wait_queue)
            abandoned += [(task_id, agent) for task_id in task_ids]
        answers = self._store.abandon(abandoned, self._term.leader, self._term.epoch)
        self._term.check(answers)
        log.warning("%d tasks failed: the only agents that could run them are lost", answers.count(Answer.OK))
        return SCAN_INTERVAL

    def _find_overdue(self, tasks: Sequence[Task]) -> list[tuple[Task, str]]:
        """Return each task whose agent has been missing for the whole grace period, with that agent."""
        live_agents = {agent.agent: agent for agent in self._agents()}
        now = self._clock.monotonic()
        absent_since = {}
        overdue = []
        for task in tasks:
            agent = _missing_agent(task, live_agents)
            if not agent:
                continue
            absence = _Absence(agent, task.project, task.trust.in_rollout)
            absent_since[absence] = self._absent_since.get(absence, now)
            if now - absent_since[absence] >= self._grace_period:
                overdue.append((task, agent))
        self._absent_since = absent_since
        # An agent that still has its lease is running, and only the registry misses it.
        leases = self._store.leases({agent for _, agent in overdue} - live_agents.keys()) if overdue else {}
        return [(task, agent) for task, agent in overdue if not leases.get(agent)]


def _missing_agent(task: Task, live_agents: Mapping[str, Candidate]) -> str:
    """Return the agent that a pinned task waits for in vain, like "web1" or "web1 with role=web"; or ''."""
    labels = dict(task.spec.labels)
    name = labels.pop(AGENT_LABEL, "")
    if name not in live_agents or not _may_use(task, live_agents[name].ownership):
        return name
    if not task.trust.in_rollout:
        return ""
    # A rollout has chosen the agent for its labels. If it waited for them, it would block the runs behind it.
    lost_labels = sorted(labels.items() - live_agents[name].labels.items())
    if not lost_labels:
        return ""
    listed = ", ".join(f"{label}={value}" for label, value in lost_labels)
    return f"{name} with {listed}"


def _may_use(task: Task, machine: Ownership) -> bool:
    """Return whether the task's project may use the machine. A rollout can't use a borrowed one."""
    if task.trust.in_rollout:
        return machine.owner == task.project
    return machine.serves(task.project)
