"""The live agents, and for each kind of task the agents that can run it now."""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from heapq import heapify, heappop, heappush, heapreplace
from itertools import count
from typing import Any, NamedTuple

from common.contracts import Candidate
from common.domain.task import Task
from common.features.stage5.teams.projects import Ownership, OwnMachine, guest_limit
from common.features.stage5.trust import ROLLOUT, SUBTASK
from common.features.upgrades.agents import fields_used
from common.features.upgrades.versions import SANDBOX, SUBMITS

MAX_CACHED_VIEWS = 64
"""A view has the candidates for one kind of task."""
MAX_HEAPS_PER_VIEW = 4
"""A view has one `LazyHeap` for each sort key."""

Requirements = tuple[str, tuple[tuple[str, str], ...], frozenset[str], str, str]
"""The requirements of a task: its type, labels, features that not all agents support, user, and project."""
MAX_EXTRA_HEAP_ENTRIES = 64
"""How many outdated entries are kept before the heap is cleaned up, even with few candidates."""


class _Entry(NamedTuple):
    score: Any
    number: int
    """A unique number, so that candidates themselves are never compared."""
    candidate: Candidate


class LazyHeap:
    """A heap that is corrected when it is read. Scores (`by`) may rise at any time, but call `heed` if one falls."""

    def __init__(self, by: Callable[[Candidate], Any], candidates: Iterable[Candidate]) -> None:
        """Build a heap of the candidates, with the lowest score first. `by` returns a candidate's score."""
        self._score_of = by
        self._entry_numbers = count()
        self._newest_entry_number: dict[Candidate, int] = {}
        """A candidate can be pushed many times. Entries are numbered, and only a candidate's newest one is valid."""
        self._heap = [self._new_entry(candidate) for candidate in candidates]
        heapify(self._heap)

    def heed(self, candidate: Candidate) -> None:
        """Push a candidate that is new, that has free capacity again, or whose score may have fallen.

        Its older entries stay in the heap until there are too many of them.
        """
        heappush(self._heap, self._new_entry(candidate))
        if len(self._heap) > 2 * len(self._newest_entry_number) + MAX_EXTRA_HEAP_ENTRIES:
            self._heap = [entry for entry in self._heap if self._is_current(entry)]
            heapify(self._heap)

    def drop(self, candidate: Candidate) -> None:
        """Remove a candidate that left or is full."""
        self._newest_entry_number.pop(candidate, None)

    def find(self) -> Candidate:
        """Return the candidate with the lowest score. Raises IndexError if there is none.

        On the way, outdated entries are dropped, and those whose score has risen are sorted in again.
        """
        while True:
            top = self._heap[0]
            if not self._is_current(top):
                heappop(self._heap)
                continue
            score = self._score_of(top.candidate)
            # Not `==`: a NaN differs even from itself, and would cause an endless loop.
            if not score > top.score:
                return top.candidate
            heapreplace(self._heap, self._new_entry(top.candidate, score))

    def _new_entry(self, candidate: Candidate, score: Any = None) -> _Entry:
        """Return a heap entry for the candidate, which makes its earlier entries outdated."""
        number = next(self._entry_numbers)
        self._newest_entry_number[candidate] = number
        if score is None:
            score = self._score_of(candidate)
        return _Entry(score, number, candidate)

    def _is_current(self, entry: _Entry) -> bool:
        return self._newest_entry_number.get(entry.candidate) == entry.number


class AgentPool:
    """Keeps the candidates and the number of their tasks. A choice takes the same time for any number. Not thread-safe.

    pool.update(live)                        # when agents joined or left
    pool.note("agent-1", held=3)             # after reading the number of tasks from the store
    candidates = pool.candidates(task)       # if empty, the task has to wait
    pool.chose(strategy(task, candidates))   # counts the task for the next choice
    """

    def __init__(self) -> None:
        """Start an empty pool of agents."""
        self._members: dict[str, Candidate] = {}
        self._views: dict[Requirements, CandidateView] = {}
        """A cache: for each set of task requirements, the agents that meet them."""
        self._by_label: dict[tuple[str, str], dict[str, Candidate]] = {}
        self._choice_count = 0
        """How many times an agent was chosen. It numbers the choices, to show which agent has waited longest."""
        self.version = 0
        """It rises when agents join or leave, change labels or owners, or stop or resume getting tasks."""

    def __len__(self) -> int:
        return len(self._members)

    def __iter__(self) -> Iterator[Candidate]:
        return iter(self._members.values())

    def get(self, agent: str) -> Candidate | None:
        """Return the candidate with this id, even if it is full."""
        return self._members.get(agent)

    def update(self, live: Iterable[Candidate]) -> None:
        """Replace the set of live agents. An agent that has not restarted keeps its Candidate object."""
        members: dict[str, Candidate] = {}
        fit_changed = False
        for live_agent in sorted(live, key=_agent_id):
            previous = self._members.get(live_agent.agent)
            # An equal boot id means that the agent has not restarted.
            kept_agent = previous if previous and previous.boot == live_agent.boot else live_agent
            members[live_agent.agent] = kept_agent
            if _changeable(kept_agent) != _changeable(live_agent):
                kept_agent.labels = live_agent.labels
                kept_agent.ownership = live_agent.ownership
                kept_agent.only_subtasks = live_agent.only_subtasks
                self._views.clear()
                fit_changed = True
        if fit_changed or list(members.values()) != list(self._members.values()):
            self._members = members
            self.version += 1
            self._rebuild_indexes()

    def _rebuild_indexes(self) -> None:
        """Index the agents by label, and refill the cached candidate lists."""
        self._by_label = {}
        for candidate in self._members.values():
            for label in candidate.labels.items():
                self._by_label.setdefault(label, {})[candidate.agent] = candidate
        for requirements, view in self._views.items():
            view.update(self._with_rarest_label(requirements))

    def fitting(self, requirements: Requirements) -> list[Candidate]:
        """Return the agents that meet the requirements, even the full ones."""
        return [agent for agent in self._with_rarest_label(requirements).values() if fits(agent, requirements)]

    def note(self, agent: str, held: int, window: int | None = None, busy: float | None = None) -> None:
        """Set an agent's tasks in flight (`held`) and, if given, its prefetch limit (`window`) and CPU usage (`busy`).

        Unknown agents are ignored.
        """
        candidate = self._members.get(agent)
        if candidate is None:
            return
        if held == candidate.held and window in (None, candidate.window) and busy in (None, candidate.busy):
            return
        candidate.held = held
        if window is not None:
            candidate.window = window
        if busy is not None:
            candidate.busy = busy
        self._update_availability(candidate)

    def shut(self, agent: str, why: str = "") -> None:
        """Cordon an agent for the reason `why`, so that it gets no new tasks. An empty reason uncordons it."""
        candidate = self._members.get(agent)
        if candidate and candidate.shut != why:
            candidate.shut = why
            self.version += 1
            self._update_availability(candidate)

    def candidates(self, task: Task) -> CandidateView:
        """Return the agents that can run the task and have free capacity.

        Tasks with equal requirements get the same object. The task's project may also borrow agents from other
        projects. Those are returned only if none of its own agents has free capacity.
        """
        requirements = requirements_of(task)
        # An LRU cache: each view is inserted again when it is used, so the first one is the oldest.
        view = self._views.pop(requirements, None)
        if view is None:
            view = CandidateView(requirements, self._with_rarest_label(requirements))
        self._views[requirements] = view
        if len(self._views) > MAX_CACHED_VIEWS:
            oldest = next(iter(self._views))
            del self._views[oldest]
        # `without_borrowed` is None if no agent is borrowed, and empty if the project's own agents are full.
        return view.without_borrowed or view

    def chose(self, candidate: Candidate) -> None:
        """Record that this agent was chosen for a task, and so has one more in flight (`held`)."""
        self._choice_count += 1
        # Strategies break ties by `turn`: the agent that was chosen longest ago has the lowest.
        candidate.turn = self._choice_count
        candidate.held += 1
        is_full = candidate.room <= 0
        # Projects that only borrow the agent get fewer of its slots, so for them it may be full already.
        borrowing_projects = candidate.ownership.guests
        if is_full or borrowing_projects:
            self._update_availability(candidate)

    def _with_rarest_label(self, requirements: Requirements) -> Mapping[str, Candidate]:
        """Return the agents that have the rarest of the required labels, or all if none is required.

        No other agent can match, so only these need to be tested. For a pinned task, that is one agent.
        """
        labels = requirements[1]
        return min((self._by_label.get(label, {}) for label in labels), key=len, default=self._members)

    def _update_availability(self, candidate: Candidate) -> None:
        """Tell each cached list of candidates that this agent's free capacity has changed."""
        for view in self._views.values():
            view.changed(candidate)


class CandidateView:
    """The Candidates for one kind of task, sorted by id."""

    def __init__(self, asked: Requirements, members: Mapping[str, Candidate]) -> None:
        """List those of the agents `members` that can run tasks with the requirements `asked`."""
        self._requirements = asked
        *_, project = asked
        self._project = project
        self._heaps: dict[Callable[[Candidate], Any], LazyHeap] = {}
        """The available agents as a heap, for each sort key by which a strategy has asked for the best one."""
        self.update(members)

    def __len__(self) -> int:
        return len(self._available)

    def __getitem__(self, index: int, /) -> Candidate:
        return self._available[index]

    def __iter__(self) -> Iterator[Candidate]:
        return iter(self._available)

    @property
    def members(self) -> Sequence[Candidate]:
        """All agents that meet the requirements, even the full ones."""
        return self._fitting

    def get(self, agent: str) -> Candidate | None:
        candidate = self._by_id.get(agent)
        return candidate if candidate and free_capacity(candidate, self._project) > 0 else None

    def least(self, by: Callable[[Candidate], Any]) -> Candidate:
        """Return the candidate with the lowest sort key `by`. A heap is cached for each such function."""
        heap = self._heaps.get(by)
        if heap is None:
            heap = LazyHeap(by, self._available)
            self._heaps[by] = heap
            if len(self._heaps) > MAX_HEAPS_PER_VIEW:
                oldest = next(iter(self._heaps))
                del self._heaps[oldest]
        return heap.find()

    def update(self, members: Mapping[str, Candidate]) -> None:
        """Rebuild the view from those agents that meet its requirements. `members` must be sorted by id."""
        self._fitting = tuple(candidate for candidate in members.values() if fits(candidate, self._requirements))
        self._by_id = {candidate.agent: candidate for candidate in self._fitting}
        self._available = [candidate for candidate in self._fitting if free_capacity(candidate, self._project) > 0]
        self._heaps.clear()
        self.without_borrowed: CandidateView | None = self._view_of_own_agents()
        """This view without the agents that are borrowed from other projects; None if none is borrowed."""

    def _view_of_own_agents(self) -> CandidateView | None:
        """Return a view of only the agents that the tasks' project owns, or None if it owns all agents of this view."""
        own_agents = {
            candidate.agent: candidate for candidate in self._fitting if candidate.ownership.owner == self._project
        }
        if own_agents == self._by_id:
            return None
        return CandidateView(self._requirements, own_agents)

    def changed(self, candidate: Candidate) -> None:
        """After an agent's number of tasks has changed, list it as available, or remove it if it is full.

        The available agents are kept in a list sorted by id, and in heaps from which strategies take the best one.
        """
        # Ignore an agent that is not in this view.
        if self._by_id.get(candidate.agent) is not candidate:
            return
        # A project can borrow agents from other projects. A second view lists only its own agents; update that too.
        if self.without_borrowed is not None:
            self.without_borrowed.changed(candidate)
        index = bisect_left(self._available, candidate.agent, key=_agent_id)
        is_listed = index < len(self._available) and self._available[index] is candidate
        if free_capacity(candidate, self._project) > 0:
            if not is_listed:
                self._available.insert(index, candidate)
            self._push_to_heaps(candidate)
        elif is_listed:
            del self._available[index]
            for heap in self._heaps.values():
                heap.drop(candidate)

    def _push_to_heaps(self, candidate: Candidate) -> None:
        """Sort the agent into each cached heap again, because its load has changed. `heed` pushes it onto a heap."""
        try:
            for heap in self._heaps.values():
                heap.heed(candidate)
        except Exception:  # noqa: BLE001
            # A sort key from a user's strategy has raised. Without the heaps, the strategy's next call builds them
            # again, and gets the error itself.
            self._heaps.clear()


def free_capacity(candidate: Candidate, project: str) -> int:
    """Return how many more tasks of a project the agent may get now.

    The project that owns the agent gets all its free capacity (`room`), which is 0 while it is cordoned (`shut`).
    Other projects are guests: the agent's tasks in flight (`held`) must stay within a lower limit, without prefetch.
    """
    if project == candidate.ownership.owner or candidate.shut:
        return candidate.room
    return guest_limit(candidate.slots) - candidate.held


def fits_if_accepted(candidate: Candidate, ownership: Ownership, asked: Requirements) -> bool:
    """Return whether the agent is offered to the task's project, and would fit as a borrowed one."""
    project = asked[4]
    if project not in ownership.offered:
        return False
    with_offers_accepted = replace(ownership, guests=ownership.offered)
    return fits(replace(candidate, ownership=with_offers_accepted), asked)


def fits(candidate: Candidate, requirements: Requirements) -> bool:
    """Return whether the agent may run tasks with these requirements, even if it is full now."""
    type_, labels, features, user, project = requirements
    if user and user not in candidate.users:
        return False
    if candidate.only_subtasks and SUBTASK not in features:
        return False
    if not _can_run(candidate, type_, labels, features):
        return False
    # An agent of another project can only be borrowed, for which further rules apply.
    return project == candidate.ownership.owner or _may_borrow(candidate, requirements)


def _may_borrow(candidate: Candidate, requirements: Requirements) -> bool:
    """Return whether a task with these requirements may run as a guest, on an agent that another project owns."""
    _, _, features, user, project = requirements
    is_lent_to_project = candidate.takes_guests and project in candidate.ownership.guests
    if not is_lent_to_project:
        return False
    if user:
        # A guest can't choose the user that it runs as.
        return False
    if SUBMITS in features:
        # A task that submits tasks gets an API token. The agent's owner could take it, and run commands on the
        # machines of the task's project.
        return False
    if ROLLOUT in features:
        # A rollout runs a step on each machine of its own project.
        return False
    waits_for_own_machine = bool(awaited_machine(candidate, requirements))
    return not waits_for_own_machine


def awaited_machine(lent: Candidate, asked: Requirements) -> str:
    """Return the machine of the task's own project that keeps it off this borrowed one, or ''.

    Unless the task asks for a sandbox, it may need that machine's files. So it waits while the machine is full,
    drained or disconnected, or refuses untrusted tasks.
    """
    type_, labels, features, _, project = asked
    machines = () if SANDBOX in features else lent.ownership.machines_of_guests.get(project, ())
    return next((machine.agent for machine in machines if _can_run(machine, type_, labels, features)), "")


def _can_run(
    machine: Candidate | OwnMachine, type_: str, labels: Iterable[tuple[str, str]], needed_features: frozenset[str]
) -> bool:
    """Return whether the machine supports a task's type and the features that it needs, and has all its labels."""
    unsupported_features = machine.lacks
    if not unsupported_features.isdisjoint(needed_features):
        return False
    if machine.types and type_ not in machine.types:
        return False
    return all(machine.labels.get(name) == value for name, value in labels)


def requirements_of(task: Task) -> Requirements:
    """Return what a task requires of an agent: type, labels, features, user and project."""
    spec = task.spec
    # A feature is something that only some agents support. It is a task field that old agents don't know, or a kind
    # of task that an agent may refuse, such as "untrusted".
    needed_features = fields_used(spec) | task.trust.kinds
    return spec.type, tuple(spec.labels.items()), needed_features, spec.user, task.project


def _changeable(candidate: Candidate) -> tuple[object, ...]:
    """Return what decides which tasks fit an agent, and can change without a restart."""
    return candidate.labels, candidate.ownership, candidate.only_subtasks


def _agent_id(candidate: Candidate) -> str:
    return candidate.agent
