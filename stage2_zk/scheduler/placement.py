"""Placement: chooses an agent for each ready task, or finds out why the task has to wait.

An agent fits a task if it meets the task's requirements, even if it is full. Its window is the number of tasks that it
may get in advance, beyond its slots. It is shut while it is drained, quarantined or unready, and then gets no tasks.
A task that is set aside leaves the queue for some seconds. To narrow a task is to add labels that it needs for another
reason, such as its secrets.
"""

import hashlib
import logging
from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache

from common.clock import Clock
from common.contracts import Candidate, Strategy
from common.domain.status import Answer
from common.domain.task import Task
from common.features.queries.overview import AGENT_LABEL
from common.features.queries.reader import TaskReader
from common.features.stage5.trust import KINDS
from common.features.task_hooks import STAGE_5_FIELDS
from common.features.upgrades.agents import CANT_LIMIT
from common.store.assign import Assignment, Deferral
from common.strategies.guard import StrategyFailed
from common.strategies.lookup import guard_custom_strategies
from common.strategies.pool import (
    AgentPool,
    CandidateView,
    Requirements,
    free_capacity,
    requirements_of,
)
from stage2_zk.scheduler.explanations import MAX_LISTED_AGENTS, explain_choice, explain_failure, explain_no_agent
from stage2_zk.scheduler.live_agents import UNREADY
from stage2_zk.scheduler.prefetch import PrefetchCredits
from stage2_zk.scheduler.slot_watch import SlotWatch

log = logging.getLogger("dts.assigner")

CORDON_POLL_INTERVAL = 0.5
"""Seconds between two reads of the drained agents."""
INITIAL_BACKOFF = 1.0
"""For how many seconds a task is set aside when its strategy fails for the first time."""
MAX_BACKOFF = 15.0
"""The longest time for which a task is set aside, in seconds. The time grows with each failure."""
PREFETCH_PAUSE = 1.5
"""For how many seconds an agent gets no tasks in advance after waiting tasks were taken back from it."""
MAX_EXPLAINED_TASKS = 20
"""If all agents are full, or there is no agent, that reason is stored for this many tasks at the front of the queue."""
AddRequiredLabels = Callable[[Sequence[Task]], Mapping[str, tuple[Task, str]]]
"""A function that finds the tasks which need more labels than they have themselves.

Its result maps the id of each such task to a copy of the task with all needed labels, and to the reason.
"""


class Placement:
    """Keeps the pool of live agents up to date, and chooses agents from it. Only one thread may use it."""

    def __init__(
        self,
        store: TaskReader,
        agents: Callable[[], Sequence[Candidate]],
        strategies: Mapping[str, Strategy],
        default_strategy: str,
        clock: Clock,
        *,
        machine_load: Callable[[Candidate], float] = lambda _: 0.0,
        add_required_labels: AddRequiredLabels | None = None,
    ) -> None:
        """`default_strategy` names the default strategy. `machine_load` returns the load of an agent's machine, or 0 if it is unknown."""
        self._add_required_labels: AddRequiredLabels = add_required_labels or (lambda _: {})
        self._store = store
        self._agents = agents
        self._clock = clock
        self._machine_load = machine_load
        self._strategies = guard_custom_strategies(strategies)
        self._default_strategy = default_strategy
        self._pool = AgentPool()
        self._credits = PrefetchCredits()
        # The pool's own views are too few for a rollout, whose tasks each ask for another agent.
        self._fitting = lru_cache(10_000)(self._pool.fitting)
        self._serving = lru_cache(1000)(self._find_serving_agents)
        self._reasons: dict[tuple[Requirements, str], str] = {}
        """Why no agent fits, by the requirements and the note of `add_required_labels`."""
        self._full_reasons: dict[Requirements, str] = {}
        self._live: Sequence[Candidate] = ()
        self._unready: Mapping[str, str] = {}
        self._cached_for: tuple[int, Mapping[str, str]] = (0, {})
        self.needs_task_details = False
        """Whether some agents don't understand all fields of tasks. If so, `choose_agents` needs tasks with those fields."""
        self.slot_watch = SlotWatch(store.keys, clock)
        self._next_cordon_poll_at = 0.0
        self._aside: dict[str, float] = {}
        """For how many seconds each task whose strategy fails was last set aside."""
        self._slots_only: dict[str, float] = {}
        """The agents that get no tasks in advance, each with the monotonic time at which that restriction ends."""

    def pause_prefetch(self, agent: str) -> None:
        """Note that tasks which wait at this agent are about to be taken back. Any thread may call this method.

        Without this call, the tasks would seem to have ended quickly, and the agent would get even more tasks.
        """
        self._slots_only[agent] = self._clock.monotonic() + PREFETCH_PAUSE

    def refresh(self) -> None:
        """Update the pool: the live agents, which of them are drained, and how many tasks they have."""
        self.refresh_agents()
        now = self._clock.monotonic()
        counted = self.slot_watch.agents_to_recount(list(self._pool))
        counts = self._store.count_in_flight([agent.agent for agent in counted])
        for agent, in_flight in zip(counted, counts, strict=True):
            prefetch_limit = self._update_prefetch_limit(agent, in_flight, now)
            self._pool.note(agent.agent, in_flight, prefetch_limit, self._machine_load(agent))

    def refresh_agents(self) -> bool:
        """Like `refresh`, without counting tasks. Returns whether the agents have changed."""
        live = self._agents()
        # The list stays the same object until an agent changes.
        if live is not self._live:
            self._update_live_agents(live)
        now = self._clock.monotonic()
        if now >= self._next_cordon_poll_at:
            self._update_cordoned_agents()
            self._next_cordon_poll_at = now + CORDON_POLL_INTERVAL
        state = (self._pool.version, self._unready)
        if self._cached_for == state:
            return False
        self._cached_for = state
        self._fitting.cache_clear()
        self._serving.cache_clear()
        self._reasons.clear()
        self._full_reasons.clear()
        return True

    def choose_agents(self, tasks: Sequence[Task]) -> tuple[list[Assignment], list[Deferral]]:
        """Return assignments for as many tasks as possible, and the reasons why others wait."""
        assignments: list[Assignment] = []
        deferrals: list[Deferral] = []
        without_slot: list[Task] = []
        narrowed = self._add_required_labels(tasks)
        for ready in tasks:
            task, note = narrowed.get(ready.task_id) or (ready, "")
            candidates = self._pool.candidates(task)
            if len(candidates):
                strategy = task.spec.strategy
                if strategy not in self._strategies:
                    strategy = self._default_strategy
                try:
                    assignments.append(self._choose_agent(task, candidates, strategy))
                except StrategyFailed as error:
                    why = explain_failure(strategy, error)
                    deferrals.append(Deferral(task.task_id, why, self._extend_aside(task)))
            elif self._only_lacks_slot(candidates):
                without_slot.append(task)
            else:
                why = self._why_unplaceable(task, note)
                # No agent fits. The digest makes the leader park the task, with all that have the same requirements.
                deferrals.append(Deferral(task.task_id, why, INITIAL_BACKOFF, requirements_digest(ready)))
        if not assignments:
            deferrals += self._explain_no_capacity(without_slot[:MAX_EXPLAINED_TASKS])
        return assignments, deferrals

    def record_refusals(self, chosen: Sequence[Assignment], answers: Sequence[Answer]) -> None:
        """Note which assignments of the last `choose_agents` the store has refused, for example because of a limit."""
        for assignment, answer in zip(chosen, answers, strict=True):
            if answer is Answer.OK:
                continue
            if candidate := self._pool.get(assignment.agent):
                self._credits.record_refusal(candidate)

    @property
    def capacity(self) -> int:
        """How many tasks to assign now.

        An agent counts only when it has room for over half its window, to save calls.
        """
        return sum(agent.room for agent in self._pool if agent.room > agent.window // 2)

    def requirements_by_task(self, tasks: Sequence[Task]) -> dict[str, Requirements]:
        """Return what each task asks of its agent, by the task's id."""
        # The narrowed copies come last, so they replace their originals in the result.
        narrowed = [task for task, _ in self._add_required_labels(tasks).values()]
        return {task.task_id: requirements_of(task) for task in (*tasks, *narrowed)}

    def has_capacity(self, requirements: Requirements) -> bool:
        """Return whether an agent that meets these requirements can take a task."""
        *_, project = requirements
        return any(free_capacity(agent, project) > 0 for agent in self._fitting(requirements))

    def capacity_for(self, requirements: Requirements) -> int | None:
        """Return how many tasks the agents that meet these requirements can take; None if there is no such agent."""
        agents = self._fitting(requirements)
        if not agents:
            return None
        *_, project = requirements
        return sum(max(0, free_capacity(agent, project)) for agent in agents)

    def unplaceable_reasons(self, tasks: Sequence[Task]) -> dict[str, str]:
        """Return why no agent can run a task even with a free slot, by the task's id. Other tasks are left out."""
        narrowed = self._add_required_labels(tasks)
        reasons = {}
        for waiting in tasks:
            task, note = narrowed.get(waiting.task_id) or (waiting, "")
            if all(agent.shut for agent in self._fitting(requirements_of(task))):
                reasons[task.task_id] = self._why_unplaceable(task, note)
        return reasons

    def has_capacity_for_project(self, project: str) -> bool:
        """Return whether any agent that a project may use can take a task."""
        return any(agent.ownership.serves(project) and free_capacity(agent, project) > 0 for agent in self._pool)

    def projects_sharing_capacity(self) -> set[str]:
        """Return the owners and guests of the lent agents that can take a task."""
        lent = [agent.ownership for agent in self._pool if agent.ownership.guests and agent.room > 0]
        return {project for ownership in lent for project in (ownership.owner, *ownership.guests)}

    def _update_live_agents(self, live: Sequence[Candidate]) -> None:
        self._live = live
        self._pool.update(live)
        # These fields are known without reading whole tasks (codec.BRIEF).
        self.needs_task_details = any(agent.lacks.difference(STAGE_5_FIELDS, KINDS, CANT_LIMIT) for agent in live)
        unready = {agent.agent: agent.unready for agent in live if agent.unready}
        if unready != self._unready:
            self._unready = unready
            # Unready agents are shut, so update the shut agents at once.
            self._next_cordon_poll_at = 0.0

    def _update_cordoned_agents(self) -> None:
        """Note in the pool which agents get no tasks, because they are drained, quarantined or unready."""
        cordoned = self._store.cordoned_agents()
        for agent in self._pool:
            agent.unready = self._unready.get(agent.agent, "")
            state = cordoned.get(agent.agent) or ""
            if not state and agent.unready:
                state = UNREADY
            self._pool.shut(agent.agent, state)
        self._full_reasons.clear()

    def _find_serving_agents(self, project: str) -> list[Candidate]:
        return [agent for agent in self._pool if agent.ownership.serves(project)]

    def _only_lacks_slot(self, candidates: CandidateView) -> bool:
        """Return whether a task without a free agent stays in the queue: a fitting agent is full, or none is live."""
        return len(self._pool) == 0 or any(not agent.shut for agent in candidates.members)

    def _update_prefetch_limit(self, agent: Candidate, in_flight: int, now: float) -> int:
        """Update and return how many tasks the agent may have beyond its slots."""
        if now < self._slots_only.get(agent.agent, now):
            self._credits.reset_rate(agent)
            return 0
        return self._credits.update_limit(agent, in_flight, now)

    def _explain_no_capacity(self, tasks: Sequence[Task]) -> list[Deferral]:
        """Return why these tasks wait. Tasks with equal requirements share a reason, which saves time."""
        waiting = []
        for task in tasks:
            requirements = requirements_of(task)
            if requirements not in self._full_reasons:
                self._full_reasons[requirements] = self._explain(task, placeable=True)
            waiting.append(Deferral(task.task_id, self._full_reasons[requirements]))
        return waiting

    def _why_unplaceable(self, task: Task, note: str) -> str:
        key = (requirements_of(task), note)
        if key not in self._reasons:
            if len(self._reasons) > 10_000:
                self._reasons.clear()
            self._reasons[key] = self._explain(task, placeable=False, note=note)
        return self._reasons[key]

    def _explain(self, task: Task, *, placeable: bool, note: str = "") -> str:
        serving = self._serving(task.project)
        name = task.spec.labels.get(AGENT_LABEL)
        if not name or len(serving) <= MAX_LISTED_AGENTS:
            return explain_no_agent(task, self._pool, placeable=placeable, note=note)
        # Each task of a rollout names another agent, so testing all agents would take quadratic time.
        tested = dict.fromkeys(filter(None, [self._pool.get(name), *serving[:MAX_LISTED_AGENTS]]))
        untested = len(serving) - sum(agent.ownership.serves(task.project) for agent in tested)
        return explain_no_agent(task, tested, placeable=placeable, note=note, untested=untested)

    def _choose_agent(self, task: Task, candidates: CandidateView, strategy_name: str) -> Assignment:
        """Let the strategy choose an agent, and count the task for that agent. Raises StrategyFailed."""
        strategy = self._strategies[strategy_name]
        candidate = strategy(task, candidates)
        missing = ""
        if strategy_name != task.spec.strategy:
            missing = task.spec.strategy
        because = getattr(strategy, "because", "")
        why = explain_choice(strategy_name, because, candidate, candidates.members, missing_strategy=missing)
        self._pool.chose(candidate)
        self._credits.record_assignment(candidate)
        self.slot_watch.invalidate_count(candidate)
        self._aside.pop(task.task_id, None)
        # The store checks this limit again, in case the pool's count is out of date.
        limit = candidate.held + free_capacity(candidate, task.project)
        return Assignment(task.task_id, candidate.agent, candidate.boot, limit, why)

    def _extend_aside(self, task: Task) -> float:
        """Return for how many seconds to set the task aside. Each call makes that time longer."""
        seconds = INITIAL_BACKOFF
        if task.task_id in self._aside:
            seconds = min(MAX_BACKOFF, 1.5 * self._aside[task.task_id])
        if len(self._aside) > 100_000:
            self._aside.clear()
        self._aside[task.task_id] = seconds
        return seconds


def requirements_digest(task: Task) -> str:
    """Return a hash of everything that decides which agents fit a task. Secrets count, because they can add labels."""
    type_, labels, fields, user, project = requirements_of(task)
    criteria = (type_, labels, sorted(fields), user, project, task.spec.secrets, task.spec.secret_files)
    return hashlib.sha256(ascii(criteria).encode()).hexdigest()[:24]
