"""Strategy: how a scheduler chooses the agent for a task. Its implementations are in common/strategies/."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from common.domain.task import Task
from common.features.task_hooks import Ownership


@dataclass(eq=False, slots=True, weakref_slot=True)
class Candidate:
    """One boot of an agent, as the scheduler's pool sees it. Strategies may read it and use it as a key."""

    agent: str
    boot: str
    slots: int
    weight: float = 1.0
    """Its share of the work in proportion to other agents; above 0."""
    labels: Mapping[str, str] = field(default_factory=dict)
    types: frozenset[str] = frozenset()
    """The types of task that it runs; empty if unknown."""
    held: int = 0
    """Its tasks in flight: those that were assigned to it and have not ended, as far as is known."""
    window: int = 0
    """Its prefetch limit: how many tasks it may have in flight beyond its slots."""
    shut: str = ""
    """Why it is cordoned, like "drained"; empty if it gets new tasks."""
    turn: int = 0
    """The sequence number of the last placement that selected this agent; 0 if none did."""
    busy: float = 0.0
    """Its load according to its heartbeats: the CPU usage of its machine, in which its own tasks count twice."""
    lacks: frozenset[str] = frozenset()
    """The fields of a task that it does not understand."""
    unready: str = ""
    """Why it can't start tasks, as it reported when this object was created; empty if it can."""
    users: frozenset[str] = frozenset()
    """The users that a task may name in `user`."""
    ownership: Ownership = field(default_factory=Ownership)
    """The projects of stage 5 that may use it."""
    takes_guests: bool = False
    """Whether it can keep the tasks of other projects apart from those of its owner."""
    only_subtasks: bool = False
    """Whether it is stopping, and takes only tasks that other tasks have submitted (stage 5)."""

    @property
    def room(self) -> int:
        """How many more tasks the agent can take. Negative if it has too many."""
        if self.shut:  # cordoned: it gets no new tasks
            return 0
        return self.slots + self.window - self.held  # slots + prefetch limit - tasks in flight

    @property
    def load(self) -> float:
        """The number of tasks in flight (`held`) per slot."""
        return self.held / self.slots


class Candidates(Protocol):
    """The agents that can run a task and have capacity for it, sorted by id; at least one.

    Tasks with the same requirements share one object, which is updated between placements. So a strategy that selects
    by index, by id or with `least` need not go through all agents, and stays fast with many. Used by one thread.
    """

    def __len__(self) -> int: ...
    def __getitem__(self, index: int, /) -> Candidate: ...
    def __iter__(self) -> Iterator[Candidate]: ...

    @property
    def members(self) -> Sequence[Candidate]:
        """All agents that can run the task, including full ones; a new object each time an agent joins or leaves."""
        ...

    def get(self, agent: str) -> Candidate | None:
        """Return the agent with this id, if it can run the task and has free capacity."""
        ...

    def least(self, by: Callable[[Candidate], Any]) -> Candidate:
        """Return the agent with the lowest value of `by`. In a tie, any of those agents may be returned.

        It is fast if you pass the same function each time. Between two placements, the value for an unchanged
        candidate may rise but not fall.
        """
        ...


class Strategy(Protocol):
    """Chooses the agent for a task. Called by one thread, once for each task; must not block.

    A custom strategy gets the task with all its stored fields. Of its secrets, it gets only the names.

    It may have an attribute `because`, a text that explains its choice in the stored decision. Placeholders like
    `{load}` and `{weight}` in it are filled in from the candidate.
    """

    def __call__(self, task: Task, candidates: Candidates, /) -> Candidate: ...
