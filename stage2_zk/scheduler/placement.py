"""Placement: chooses an agent for each ready task, or finds out why the task has to wait."""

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
from common.store.assign import Assignment, Deferral
from common.strategies.guard import StrategyFailed
from common.strategies.lookup import guarded
from common.strategies.pool import (
    AgentPool,
    CandidateView,
    Requirements,
    requirements_of,
    room_for,
)
from stage2_zk.scheduler.explanations import SHOWN, explain_choice, explain_failure, explain_no_agent
from stage2_zk.scheduler.live_agents import UNREADY
from stage2_zk.scheduler.prefetch import PrefetchCredits
from stage2_zk.scheduler.slot_watch import SlotWatch

log = logging.getLogger("dts.assigner")

SHUT_EVERY = 0.5
"""Seconds between two reads of the drained agents."""
ASIDE, ASIDE_AT_MOST = 1.0, 15.0
"""For how many seconds a task whose strategy fails is set aside: the first time, and at most, as the pause grows."""
SLOTS_ONLY = 1.5
"""For how many seconds an agent gets no tasks in advance after waiting tasks were taken back from it."""
MAX_EXPLAINED = 20
"""If all agents are full, or there is no agent, that reason is stored for this many tasks at the front of the queue."""
Narrow = Callable[[Sequence[Task]], Mapping[str, tuple[Task, str]]]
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
        usual: str,
        clock: Clock,
        *,
        busy: Callable[[Candidate], float] = lambda _: 0.0,
        narrow: Narrow | None = None,
    ) -> None:
        """`usual` names the default strategy. `busy` returns the load of an agent's machine, or 0 if it is unknown."""
        self._narrow = narrow
        self._store, self._agents, self._clock, self._busy = store, agents, clock, busy
        self._strategies, self._usual = guarded(strategies), usual
        self._pool, self._credits = AgentPool(), PrefetchCredits()
        # The pool's own views are too few for a rollout, whose tasks each ask for another agent.
        self._fitting = lru_cache(10_000)(self._pool.fitting)
        self._serving = lru_cache(1000)(lambda project: [one for one in self._pool if one.ownership.serves(project)])
        self._reasons: dict[tuple[Requirements, str], str] = {}
        """Why no agent fits, by the requirements and the note of `narrow`."""
        self._full_reasons: dict[Requirements, str] = {}
        self._live: Sequence[Candidate] = ()
        self._unready: Mapping[str, str] = {}
        self._cached_for: tuple[int, Mapping[str, str]] = (0, {})
        self.mixed = False
        """Whether some agents don't understand all fields of tasks. If so, `choose` needs tasks with those fields."""
        self.slots = SlotWatch(store.keys, clock)
        self._look_at_shut = 0.0
        self._aside: dict[str, float] = {}
        self._slots_only: dict[str, float] = {}
        """The agents that get no tasks in advance, each with the monotonic time at which that restriction ends."""

    def take_back(self, agent: str) -> None:
        """Note that tasks which wait at this agent are about to be taken back. Any thread may call this method.

        Without this call, the tasks would seem to have ended quickly, and the agent would get even more tasks.
        """
        self._slots_only[agent] = self._clock.monotonic() + SLOTS_ONLY

    def look(self) -> None:
        """Update the pool: the live agents, which of them are drained, and how many tasks they have."""
        self.look_at_agents()
        now = self._clock.monotonic()
        counted = self.slots.to_count(list(self._pool))
        for one, held in zip(counted, self._store.held([one.agent for one in counted]), strict=True):
            self._pool.note(one.agent, held, self._window(one, held, now), self._busy(one))

    def look_at_agents(self) -> bool:
        """Like `look`, without counting tasks. Returns whether the agents have changed."""
        live = self._agents()
        if live is not self._live:
            self._live = live
            self._pool.update(live)
            # The fields of stage 5 are known without reading whole tasks (codec.BRIEF).
            self.mixed = any(one.lacks.difference(STAGE_5_FIELDS, KINDS) for one in live)
            unready = {one.agent: one.unready for one in live if one.unready}
            if unready != self._unready:
                self._unready, self._look_at_shut = unready, 0.0
        now = self._clock.monotonic()
        if now >= self._look_at_shut:
            shut = self._store.shut()
            for one in self._pool:
                one.unready = self._unready.get(one.agent, "")
                self._pool.shut(one.agent, shut.get(one.agent) or (UNREADY if one.unready else ""))
            self._look_at_shut = now + SHUT_EVERY
            self._full_reasons.clear()
        if self._cached_for == (self._pool.version, self._unready):
            return False
        self._cached_for = (self._pool.version, self._unready)
        self._fitting.cache_clear()
        self._serving.cache_clear()
        self._reasons.clear()
        self._full_reasons.clear()
        return True

    def choose(self, tasks: Sequence[Task]) -> tuple[list[Assignment], list[Deferral]]:
        """Return assignments for as many tasks as possible, and the reasons why others wait."""
        given: list[Assignment] = []
        full: list[Task] = []
        waiting: list[Deferral] = []
        narrowed = self._narrow(tasks) if self._narrow else {}
        for ready in tasks:
            task, note = narrowed.get(ready.task_id) or (ready, "")
            view = self._pool.candidates(task)
            if len(view):
                name = task.spec.strategy if task.spec.strategy in self._strategies else self._usual
                try:
                    given.append(self._give(task, view, name))
                except StrategyFailed as error:
                    waiting.append(Deferral(task.task_id, explain_failure(name, error), self._next_aside(task)))
            elif not len(self._pool) or any(not one.shut for one in view.members):
                full.append(task)
            else:
                why = self._why_unplaceable(task, note)
                waiting.append(Deferral(task.task_id, why, ASIDE, digest_of(ready)))
        return given, waiting + ([] if given else self._no_room(full[:MAX_EXPLAINED]))

    def note_answers(self, chosen: Sequence[Assignment], answers: Sequence[Answer]) -> None:
        """Note which assignments of the last `choose` the store has refused, for example because of a limit."""
        for assignment, answer in zip(chosen, answers, strict=True):
            if answer is not Answer.OK and (candidate := self._pool.get(assignment.agent)):
                self._credits.refused(candidate)

    @property
    def room(self) -> int:
        """How many tasks to assign now.

        An agent counts only when it has room for over half its window, to save calls.
        """
        return sum(one.room for one in self._pool if one.room > one.window // 2)

    def requirements(self, tasks: Sequence[Task]) -> dict[str, Requirements]:
        """Return what each task asks of its agent, by the task's id."""
        narrowed = [task for task, _ in self._narrow(tasks).values()] if self._narrow else []
        return {task.task_id: requirements_of(task) for task in (*tasks, *narrowed)}

    def has_room(self, requirements: Requirements) -> bool:
        """Return whether an agent that meets these requirements can take a task."""
        return any(room_for(agent, requirements[4]) > 0 for agent in self._fitting(requirements))

    def room_with(self, requirements: Requirements) -> int | None:
        """Return how many tasks the agents that meet these requirements can take; None if there is no such agent."""
        agents = self._fitting(requirements)
        return sum(max(0, room_for(agent, requirements[4])) for agent in agents) if agents else None

    def obstacles(self, tasks: Sequence[Task]) -> dict[str, str]:
        """Return why no agent can run a task even with a free slot, by the task's id. Other tasks are left out."""
        narrowed = self._narrow(tasks) if self._narrow else {}
        reasons = {}
        for waiting in tasks:
            task, note = narrowed.get(waiting.task_id) or (waiting, "")
            if all(agent.shut for agent in self._fitting(requirements_of(task))):
                reasons[task.task_id] = self._why_unplaceable(task, note)
        return reasons

    def has_room_in(self, project: str) -> bool:
        """Return whether any agent that a project may use can take a task."""
        return any(agent.ownership.serves(project) and room_for(agent, project) > 0 for agent in self._pool)

    def sharing_room(self) -> set[str]:
        """Return the owners and guests of the lent agents that can take a task."""
        lent = [agent.ownership for agent in self._pool if agent.ownership.guests and agent.room > 0]
        return {project for ownership in lent for project in (ownership.owner, *ownership.guests)}

    def _window(self, one: Candidate, held: int, now: float) -> int:
        if now < self._slots_only.get(one.agent, now):
            self._credits.forget(one)
            return 0
        return self._credits.window(one, held, now)

    def _no_room(self, tasks: Sequence[Task]) -> list[Deferral]:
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
        if not name or len(serving) <= SHOWN:
            return explain_no_agent(task, self._pool, placeable=placeable, note=note)
        # Each task of a rollout names another agent, so testing all agents would take quadratic time.
        tested = dict.fromkeys(filter(None, [self._pool.get(name), *serving[:SHOWN]]))
        untested = len(serving) - sum(agent.ownership.serves(task.project) for agent in tested)
        return explain_no_agent(task, tested, placeable=placeable, note=note, untested=untested)

    def _give(self, task: Task, view: CandidateView, name: str) -> Assignment:
        strategy = self._strategies[name]
        candidate = strategy(task, view)
        missing = task.spec.strategy if name != task.spec.strategy else ""
        why = explain_choice(name, getattr(strategy, "because", ""), candidate, view.members, missing=missing)
        self._pool.chose(candidate)
        self._credits.gave(candidate)
        self.slots.count_again(candidate)
        self._aside.pop(task.task_id, None)
        limit = candidate.held + room_for(candidate, task.project)
        return Assignment(task.task_id, candidate.agent, candidate.boot, limit, why)

    def _next_aside(self, task: Task) -> float:
        seconds = min(ASIDE_AT_MOST, 1.5 * self._aside.get(task.task_id, ASIDE / 1.5))
        if len(self._aside) > 100_000:
            self._aside.clear()
        self._aside[task.task_id] = seconds
        return seconds


def digest_of(task: Task) -> str:
    """Return a name for all that decides which agents fit a task. Its secrets count, because they can add labels."""
    type_, labels, fields, user, project = requirements_of(task)
    asked = (type_, labels, sorted(fields), user, project, task.spec.secrets, task.spec.secret_files)
    return hashlib.sha256(ascii(asked).encode()).hexdigest()[:24]
