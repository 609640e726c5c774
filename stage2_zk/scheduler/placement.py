"""Placement: chooses an agent for each ready task, or explains why the task has to wait.

The reasons are JSON, which is stored with the task. An agent's window is the number of tasks that it may have in
advance, beyond its slots. PrefetchCredits computes the windows.
"""

import hashlib
import json
import logging
import math
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache
from itertools import islice
from typing import Any
from weakref import WeakKeyDictionary

from pydantic_core import to_json

from common.clock import Clock
from common.contracts import Candidate, Strategy
from common.domain.task import UNPLACEABLE, Task
from common.features.queries.overview import AGENT_LABEL
from common.features.queries.reader import TaskReader
from common.features.stage5.teams.advice import no_machine, open_offer
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.trust import KINDS, NOT_TRUSTED
from common.features.task_hooks import STAGE_5_FIELDS
from common.features.upgrades.agents import fields_used, lacks_only_uv
from common.features.upgrades.versions import SANDBOX
from common.store.assign import Assignment, Deferral
from common.store.reasons import load_phrase
from common.strategies.guard import StrategyFailed, placeholders
from common.strategies.lookup import guarded
from common.strategies.pool import (
    AgentPool,
    CandidateView,
    Requirements,
    awaited_machine,
    fits_if_accepted,
    requirements_of,
    room_for,
)
from common.text.phrases import Phrase, id_of, phrase, phrases_in, values_of
from stage2_zk.scheduler.live_agents import UNREADY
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
AHEAD = 0.1
"""How many seconds of work an agent may have in advance."""
FORGET = 0.5
"""The half-life of a measured rate, in seconds."""
SHORTEST = 0.01
"""The shortest time over which to measure a rate, in seconds. A shorter time would exaggerate the rate."""
STALLED = 0.25
"""An agent that has finished no task for this many seconds gets no tasks in advance, because its tasks take
longer now.
"""
LARGEST = 1000
FULL = phrase("agents.full", "are full")
_SINGULAR = {"are": "is", "have": "has", "run": "runs", "don't": "doesn't"}
SHOWN = 5
"""How many agents an explanation lists. Further agents are only counted."""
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
                    waiting.append(Deferral(task.task_id, _explain_failure(name, error), self._next_aside(task)))
            elif not len(self._pool) or any(not one.shut for one in view.members):
                full.append(task)
            else:
                why = self._why_unplaceable(task, note)
                waiting.append(Deferral(task.task_id, why, ASIDE, digest_of(ready)))
        return given, waiting + ([] if given else self._no_room(full[:MAX_EXPLAINED]))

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


class PrefetchCredits:
    """Measures how fast each agent finishes tasks, and computes how many tasks it may have in advance.

    An agent that finishes nothing gets no tasks in advance. So few tasks are affected if an agent dies, and no task has
    to wait behind a long one.
    """

    def __init__(self) -> None:
        self._rates: WeakKeyDictionary[Candidate, tuple[float, float, int]] = WeakKeyDictionary()
        """For each agent: tasks per second, the time of the measurement, and how many tasks it had then."""
        self._ended: WeakKeyDictionary[Candidate, float] = WeakKeyDictionary()
        """When each agent last finished a task, as far as is known."""
        self._changed: WeakKeyDictionary[Candidate, tuple[float, int]] = WeakKeyDictionary()
        """When each agent last had no task or lost one, and how many of its tasks are known to be long."""

    def gave(self, candidate: Candidate) -> None:
        """Note that the agent got one more task, which `candidate.held` includes."""
        rate, seen, held = self._rates.get(candidate, (0.0, -math.inf, 0))
        self._rates[candidate] = rate, seen, held + 1

    def forget(self, candidate: Candidate) -> None:
        """Discard the agent's measured rate, so that the measurement starts again."""
        self._rates.pop(candidate, None)
        self._ended.pop(candidate, None)

    def window(self, candidate: Candidate, held: int, now: float) -> int:
        """Return how many tasks the agent may have beyond its slots.

        `held` is the number of tasks that the agent has at the monotonic time `now`.
        """
        rate, seen, before = self._rates.get(candidate, (0.0, -math.inf, held))
        passed = now - seen
        if passed >= SHORTEST:
            # An agent that had few tasks seems slower than it is. So a higher rate replaces the old one at once, and a
            # lower rate only slowly.
            short = self._short_ends(candidate, before, held, now)
            rate = max(0.5 ** (passed / FORGET) * rate, short / passed)
            self._rates[candidate] = rate, now, held
            if short:
                self._ended[candidate] = now
        if now - self._ended.get(candidate, -math.inf) > STALLED:
            return 0
        return min(LARGEST, math.ceil(rate * AHEAD)) if rate >= 1 / AHEAD else 0

    def _short_ends(self, candidate: Candidate, before: int, held: int, now: float) -> int:
        """Return how many short tasks have ended. Long tasks that end together would look like a high rate."""
        changed, long = self._changed.get(candidate, (now, 0))
        if now - changed > STALLED:
            long = min(before, candidate.slots)
        ended = max(0, before - held)
        self._changed[candidate] = now if ended or not held else changed, max(0, long - ended)
        return max(0, ended - long)


def digest_of(task: Task) -> str:
    """Return a name for all that decides which agents fit a task. Its secrets count, because they can add labels."""
    type_, labels, fields, user, project = requirements_of(task)
    asked = (type_, labels, sorted(fields), user, project, task.spec.secrets, task.spec.secret_files)
    return hashlib.sha256(ascii(asked).encode()).hexdigest()[:24]


def explain_choice(
    strategy: str, because: str, candidate: Candidate, fitting: Sequence[Candidate], *, missing: str = ""
) -> str:
    """Explain why the strategy chose this agent, and list the load of the agents that fit the task.

    If the task asks for a strategy that does not exist, `missing` is the name of that strategy.
    """
    beside = {one.agent: _load(one) for one in islice(fitting, SHOWN)}
    fields = placeholders(candidate)
    reason = Phrase(because.format_map(fields), id_of(because), *[fields[name] for name in values_of(because)])
    if missing:
        reason = phrase("no-strategy", "there is no strategy {}; {}", missing, reason)
    decision: dict[str, Any] = {
        "strategy": strategy,
        "because": reason,
        "candidates": {candidate.agent: beside.get(candidate.agent) or _load(candidate)} | beside,
    }
    if len(fitting) > SHOWN:
        decision["others"] = len(fitting) - SHOWN
    return Phrase(_json(decision), "", reason)


def _explain_failure(strategy: str, error: StrategyFailed) -> str:
    english = "the strategy {} failed: {}. Correct it, and restart the schedulers"
    failure = phrase("strategy-failed", english, strategy, str(error).encode(errors="replace").decode())
    reason = Phrase(UNPLACEABLE + failure, "unplaceable", failure)
    return Phrase(_json({"because": reason}), "", reason)


def explain_no_agent(
    task: Task, agents: Iterable[Candidate], *, placeable: bool = True, note: str = "", untested: int = 0
) -> str:
    """Explain why no agent can run the task now, with a reason for each of the first agents.

    `placeable` says that the task only waits for a free slot. If it is False, no agent meets the task's requirements.
    If the task names its agent, `untested` counts further agents, which have other names.
    """
    agents, asked = list(agents), requirements_of(task)
    offers = [open_offer(one.agent, task.project) for one in agents if fits_if_accepted(one, one.ownership, asked)]
    verdicts = [(one.agent, rejection_reason(task, one)) for one in agents if one.ownership.serves(task.project)]
    counted = Counter(kind for _, (kind, _) in verdicts)
    if untested:
        counted[_have_no(AGENT_LABEL, task.spec.labels[AGENT_LABEL])] += untested
    decision: dict[str, Any] = {"because": _summary(counted, placeable=placeable)}
    if not verdicts and task.project != DEFAULT_PROJECT:
        decision["because"] = no_machine(task.project)
    for remark in filter(None, (note, *offers[:1])):
        decision["because"] = phrase("noted", "{}; {}", decision["because"], remark)
    if verdicts:
        decision["candidates"] = {agent: words for agent, (_, words) in verdicts[:SHOWN]}
    if counted.total() > SHOWN:
        decision["others"] = counted.total() - SHOWN
    return Phrase(_json(decision), "", *phrases_in(decision))


def rejection_reason(task: Task, one: Candidate) -> tuple[str, str]:
    """Return why this agent can't run the task: a short reason, by which agents are counted, and a full reason."""
    kind = task.spec.type
    if one.types and kind not in one.types:
        return phrase("agents.type", "run no {}", kind), phrase("agent.type", "runs no {}", kind)
    for name, value in task.spec.labels.items():
        if one.labels.get(name) != value:
            short = _have_no(name, value)
            if name in one.labels:
                return short, phrase("agent.other-label", "has {}={}", name, one.labels[name])
            return short, phrase("agent.no-label", "has no label {}", name)
    if task.project != one.ownership.owner and (refusal := _why_no_guest(one, task)):
        return refusal
    if lacks := one.lacks & (fields_used(task.spec) | task.trust.kinds):
        return _why_lacking(lacks)
    if (user := task.spec.user) and user not in one.users:
        short = phrase("agents.user", "don't allow the user {}", user)
        return short, phrase("agent.user", "does not list {} in DTS_USERS", user)
    return _why_no_room(one, task.project)


def _have_no(label: str, value: str) -> str:
    return phrase("agents.label", "have no {}={}", label, value)


def _why_no_guest(lent: Candidate, task: Task) -> tuple[str, str] | None:
    if task.spec.submits:
        english = "is borrowed, and a task with `submits` needs a machine of its own project"
        short = phrase("agents.guest-submits", "are borrowed, and so run no task with `submits`")
        return short, phrase("agent.guest-submits", english)
    if not lent.takes_guests:
        english = (
            "takes no guests; its owner must install bubblewrap and the newest dts, and not refuse untrusted tasks"
        )
        return phrase("agents.guests", "don't take guests"), phrase("agent.guests", english)
    if task.spec.user:
        english = "is borrowed, and a guest can't choose its user; leave `user` out"
        return phrase("agents.guest-user", "don't let guests choose a user"), phrase("agent.guest-user", english)
    if task.trust.in_rollout:
        short = phrase("agents.guest-rollout", "are borrowed, which rules out the steps of a rollout")
        return short, phrase("agent.guest-rollout", "is borrowed, and a rollout needs machines of its own project")
    if own := awaited_machine(lent, requirements_of(task)):
        short = phrase("agents.guest-own", "are borrowed, and the task waits for its project's own machine {}", own)
        english = "is borrowed, and the project's own machine {} fits; only with `sandbox: true` may the task use both"
        return short, phrase("agent.guest-own", english, own)
    return None


def _why_lacking(lacks: frozenset[str]) -> tuple[str, str]:
    if NOT_TRUSTED in lacks:
        english = "refuses untrusted tasks; an admin can submit this one, or store its job or schedule"
        return phrase("agents.untrusted", "refuse untrusted tasks"), phrase("agent.untrusted", english)
    if lacks_only_uv(lacks):
        english = "has no uv; install 'dts-scheduler[uv]>=0.5' there, and restart it"
        return phrase("agents.uv", "have no uv"), phrase("agent.uv", english)
    if lacks == {SANDBOX}:
        english = "has no sandbox; install bubblewrap and the newest dts there, and restart it"
        return phrase("agents.sandbox", "have no sandbox"), phrase("agent.sandbox", english)
    names = " and ".join(sorted(lacks))
    return phrase("agents.old", "are too old for {}", names), phrase("agent.old", "too old for {}; upgrade it", names)


def _why_no_room(one: Candidate, project: str) -> tuple[str, str]:
    if one.shut == UNREADY:
        return phrase("agents.unready", "are unready"), phrase("agent.unready", "unready: {}", one.unready)
    if one.shut:
        return Phrase(f"are {one.shut}", f"agents.{one.shut}"), Phrase(one.shut, f"agent.{one.shut}")
    if project != one.ownership.owner and one.held < one.slots:
        return FULL, phrase("machine.last-slot", "keeps its last free slot for its owner")
    return FULL, phrase("agent.full", "full, {}", load_phrase(_load(one)))


def _json(decision: Mapping[str, Any]) -> str:
    try:
        return to_json(decision).decode()
    except ValueError:
        # A task's hash can have bytes that are not UTF-8. `to_json` is faster, but refuses them.
        return json.dumps(decision, ensure_ascii=False, separators=(",", ":"))


def _summary(counted: Counter[str], *, placeable: bool) -> str:
    if not counted:
        return phrase("no-agent", "no agent is there")
    parts = [_counted(count, kind) for kind, count in counted.most_common()]
    listed = Phrase(", ".join(parts), "list", *parts)
    if placeable:
        return phrase("not-now", "no agent can take it now: {}", listed)
    return Phrase(UNPLACEABLE + listed, "unplaceable", listed)


def _counted(count: int, kind: str) -> str:
    """Return a text like "2 agents are full" or "1 agent is full"."""
    verb, _, rest = kind.partition(" ")
    english = f"1 agent {_SINGULAR.get(verb, verb)} {rest}" if count == 1 else f"{count} agents {kind}"
    return Phrase(english, "agents.count", count, kind)


def _load(one: Candidate) -> str:
    window = f"+{one.window}" if one.window else ""
    return f"{one.held}/{one.slots}{window}" + (f" busy {one.busy:.0%}" if one.busy else "")
