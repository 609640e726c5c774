"""The live agents, and for each kind of task the agents that can run it now."""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from heapq import heapify, heappop, heappush, heapreplace
from itertools import count
from typing import Any, NamedTuple

from common.contracts import Candidate
from common.domain.task import Task
from common.features.stage5.teams.projects import DEFAULT_PROJECT, Ownership, OwnMachine, guest_limit
from common.features.stage5.trust import ROLLOUT
from common.features.upgrades.agents import fields_used
from common.features.upgrades.versions import SANDBOX, SUBMITS

MAX_CACHED_VIEWS = 64
"""For how many kinds of tasks the candidates are cached."""
MAX_HEAPS_PER_VIEW = 4
"""For how many functions a view caches a `LazyHeap`."""

Requirements = tuple[str, tuple[tuple[str, str], ...], frozenset[str], str, str]
"""The requirements of a task: its type, labels, fields that some agents don't understand, user, and project."""
MAX_EXTRA_HEAP_ENTRIES = 64
"""How many outdated entries are kept before the heap is cleaned up, even with few candidates."""


class _Entry(NamedTuple):
    score: Any
    number: int
    """A unique number, so that candidates themselves are never compared."""
    candidate: Candidate


class LazyHeap:
    """A heap that is corrected when it is read. Values of `by` may rise at any time, but call `heed` if one falls."""

    def __init__(self, by: Callable[[Candidate], Any], candidates: Iterable[Candidate]) -> None:
        self._by, self._numbers = by, count()
        self._newest: dict[Candidate, int] = {}
        self._heap = [self._entry(candidate) for candidate in candidates]
        heapify(self._heap)

    def heed(self, candidate: Candidate) -> None:
        """Add a candidate that is new, that has room again, or whose value may have fallen."""
        heappush(self._heap, self._entry(candidate))
        if len(self._heap) > 2 * len(self._newest) + MAX_EXTRA_HEAP_ENTRIES:
            self._heap = [entry for entry in self._heap if self._current(entry)]
            heapify(self._heap)

    def drop(self, candidate: Candidate) -> None:
        """Remove a candidate that left or is full."""
        self._newest.pop(candidate, None)

    def find(self) -> Candidate:
        """Return the candidate with the lowest value. Raises IndexError if there is none."""
        while True:
            first = self._heap[0]
            if not self._current(first):
                heappop(self._heap)
                continue
            score = self._by(first.candidate)
            # Not `==`: a NaN differs even from itself, and would cause an endless loop.
            if not score > first.score:
                return first.candidate
            heapreplace(self._heap, self._entry(first.candidate, score))

    def _entry(self, candidate: Candidate, score: Any = None) -> _Entry:
        number = self._newest[candidate] = next(self._numbers)
        return _Entry(self._by(candidate) if score is None else score, number, candidate)

    def _current(self, entry: _Entry) -> bool:
        return self._newest.get(entry.candidate) == entry.number


class AgentPool:
    """Keeps the candidates and the number of their tasks. A choice takes the same time for any number. Not thread-safe.

    pool.update(live)                        # when agents joined or left
    pool.note("agent-1", held=3)             # after reading the number of tasks from the store
    candidates = pool.candidates(task)       # if empty, the task has to wait
    pool.chose(strategy(task, candidates))   # counts the task for the next choice
    """

    def __init__(self) -> None:
        self._members: dict[str, Candidate] = {}
        self._views: dict[Requirements, CandidateView] = {}
        self._by_label: dict[tuple[str, str], dict[str, Candidate]] = {}
        self._choice_count = 0
        self.version = 0
        """Internal. It rises when agents join or leave, change labels or owners, or stop or resume getting tasks."""

    def __len__(self) -> int:
        return len(self._members)

    def __iter__(self) -> Iterator[Candidate]:
        return iter(self._members.values())

    def get(self, agent: str) -> Candidate | None:
        """Return the candidate with this id, even if it is full."""
        return self._members.get(agent)

    def update(self, live: Iterable[Candidate]) -> None:
        """Replace the set of live agents. Known boots keep their Candidate object."""
        former, members = self._members, {}
        relabelled = False
        for live_agent in sorted(live, key=_id):
            known = former.get(live_agent.agent)
            member = known if known and known.boot == live_agent.boot else live_agent
            members[live_agent.agent] = member
            if member.labels != live_agent.labels or member.ownership != live_agent.ownership:
                member.labels = live_agent.labels
                member.ownership = live_agent.ownership
                self._views.clear()
                relabelled = True
        if relabelled or list(members.values()) != list(former.values()):
            self._members = members
            self.version += 1
            self._by_label = {}
            for candidate in members.values():
                for label in candidate.labels.items():
                    self._by_label.setdefault(label, {})[candidate.agent] = candidate
            for requirements, view in self._views.items():
                view.update(self._with_rarest_label(requirements))

    def fitting(self, requirements: Requirements) -> list[Candidate]:
        """Return the agents that meet the requirements, with or without room. Internal."""
        return [agent for agent in self._with_rarest_label(requirements).values() if fits(agent, requirements)]

    def note(self, agent: str, held: int, window: int | None = None, busy: float | None = None) -> None:
        """Set an agent's number of tasks and, if given, its `window` and `busy`. Unknown agents are ignored."""
        one = self._members.get(agent)
        if one is None or (held == one.held and window in (None, one.window) and busy in (None, one.busy)):
            return
        one.held, one.window = held, one.window if window is None else window
        one.busy = one.busy if busy is None else busy
        self._changed(one)

    def shut(self, agent: str, why: str = "") -> None:
        """Stop giving new tasks to an agent, for this reason. Without a reason, start again."""
        one = self._members.get(agent)
        if one and one.shut != why:
            one.shut = why
            self.version += 1
            self._changed(one)

    def candidates(self, task: Task) -> "CandidateView":
        """Return the agents with room that can run the task. Tasks with equal requirements get the same object.

        Borrowed machines of stage 5 are left out while one of the project's own has room.
        """
        requirements = requirements_of(task)
        view = self._views.pop(requirements, None)
        if view is None:
            view = CandidateView(requirements, self._with_rarest_label(requirements))
        self._views[requirements] = view
        if len(self._views) > MAX_CACHED_VIEWS:
            self._views.pop(next(iter(self._views)))
        return view.own or view

    def chose(self, candidate: Candidate) -> None:
        """Count a new task for this candidate."""
        self._choice_count += 1
        candidate.turn = self._choice_count
        candidate.held += 1
        if candidate.room <= 0 or candidate.ownership.guests:
            self._changed(candidate)

    def _with_rarest_label(self, requirements: Requirements) -> Mapping[str, Candidate]:
        """Return the agents that are worth testing. For a task of a rollout, that is one agent."""
        return min((self._by_label.get(label, {}) for label in requirements[1]), key=len, default=self._members)

    def _changed(self, candidate: Candidate) -> None:
        for view in self._views.values():
            view.changed(candidate)


class CandidateView:
    """The Candidates for one kind of task, sorted by id."""

    def __init__(self, asked: Requirements, members: Mapping[str, Candidate]) -> None:
        self._requirements, self._project = asked, (*asked[4:], DEFAULT_PROJECT)[0]
        self._rules: dict[Callable[[Candidate], Any], LazyHeap] = {}
        self.update(members)

    def __len__(self) -> int:
        return len(self._open)

    def __getitem__(self, index: int, /) -> Candidate:
        return self._open[index]

    def __iter__(self) -> Iterator[Candidate]:
        return iter(self._open)

    @property
    def members(self) -> Sequence[Candidate]:
        return self._fitting

    def get(self, agent: str) -> Candidate | None:
        one = self._by_id.get(agent)
        return one if one and free_capacity(one, self._project) > 0 else None

    def least(self, by: Callable[[Candidate], Any]) -> Candidate:
        rule = self._rules.get(by)
        if rule is None:
            rule = self._rules[by] = LazyHeap(by, self._open)
            if len(self._rules) > MAX_HEAPS_PER_VIEW:
                self._rules.pop(next(iter(self._rules)))
        return rule.find()

    def update(self, members: Mapping[str, Candidate]) -> None:
        """Replace all members. They must be sorted by id."""
        self._fitting = tuple(candidate for candidate in members.values() if fits(candidate, self._requirements))
        self._by_id = {candidate.agent: candidate for candidate in self._fitting}
        self._open = [candidate for candidate in self._fitting if free_capacity(candidate, self._project) > 0]
        self._rules.clear()
        own = {candidate.agent: candidate for candidate in self._fitting if candidate.ownership.owner == self._project}
        self.own: CandidateView | None = CandidateView(self._requirements, own) if own != self._by_id else None
        """Internal. This view without its borrowed machines, if it has any."""

    def changed(self, candidate: Candidate) -> None:
        """Update a candidate whose number of tasks has changed, if it is in this view."""
        if self._by_id.get(candidate.agent) is not candidate:
            return
        if self.own is not None:
            self.own.changed(candidate)
        index = bisect_left(self._open, candidate.agent, key=_id)
        known = index < len(self._open) and self._open[index] is candidate
        if free_capacity(candidate, self._project) > 0:
            if not known:
                self._open.insert(index, candidate)
            self._rank(candidate)
        elif known:
            del self._open[index]
            for rule in self._rules.values():
                rule.drop(candidate)

    def _rank(self, candidate: Candidate) -> None:
        try:
            for rule in self._rules.values():
                rule.heed(candidate)
        except Exception:  # noqa: BLE001  from a custom strategy's `by`; its next `least` raises this again
            self._rules.clear()


def free_capacity(candidate: Candidate, project: str) -> int:
    """Return how many more tasks of a project the agent may get now. Guests get none in advance. Internal."""
    if project == candidate.ownership.owner or candidate.shut:
        return candidate.room
    return guest_limit(candidate.slots) - candidate.held


def fits_if_accepted(candidate: Candidate, ownership: Ownership, asked: Requirements) -> bool:
    """Return whether the agent is offered to the task's project, and would fit as a borrowed one. Internal."""
    return asked[4] in ownership.offered and fits(
        replace(candidate, ownership=replace(ownership, guests=ownership.offered)), asked
    )


def fits(candidate: Candidate, asked: Requirements) -> bool:
    """Return whether the agent serves the project and the type, has the labels and the user, and knows the fields."""
    # Programs for earlier versions give only the first two to four.
    parts: tuple[Any, ...] = (*asked, *(frozenset(), "", DEFAULT_PROJECT)[len(asked) - 2 :])
    type_, labels, fields, user, project = parts
    is_guest = project != candidate.ownership.owner
    if is_guest and (user or not candidate.takes_guests or project not in candidate.ownership.guests):
        return False
    if is_guest and SUBMITS in fields:
        # With the token, the owner of the machine could run commands on the machines of its guest.
        return False
    if (user and user not in candidate.users) or not _can_run(candidate, type_, labels, fields):
        return False
    return not (is_guest and (ROLLOUT in fields or awaited_machine(candidate, parts)))


def awaited_machine(lent: Candidate, asked: Requirements) -> str:
    """Return the machine of the task's own project that keeps it off this borrowed one, or ''. Internal.

    Unless the task asks for a sandbox, it may need that machine's files. So it waits while the machine is full,
    drained or disconnected, or refuses untrusted tasks.
    """
    type_, labels, fields, _, project = asked
    machines = () if SANDBOX in fields else lent.ownership.machines_of_guests.get(project, ())
    return next((machine.agent for machine in machines if _can_run(machine, type_, labels, fields)), "")


def _can_run(
    machine: Candidate | OwnMachine, type_: str, labels: Iterable[tuple[str, str]], fields: frozenset[str]
) -> bool:
    if not machine.lacks.isdisjoint(fields) or (machine.types and type_ not in machine.types):
        return False
    return all(machine.labels.get(name) == value for name, value in labels)


def requirements_of(task: Task) -> Requirements:
    """Return the requirements of a task."""
    spec = task.spec
    return spec.type, tuple(spec.labels.items()), fields_used(spec) | task.trust.kinds, spec.user, task.project


def _id(candidate: Candidate) -> str:
    return candidate.agent
