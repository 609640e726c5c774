"""The built-in strategies. Each chooses one of the agents that can run a task and have free capacity.

`because` explains a choice: its text, its id, and the fields of the chosen agent that are its values.
"""

import hashlib
import random
from bisect import bisect_right
from collections.abc import Sequence
from typing import Any
from weakref import WeakKeyDictionary

from common.contracts import Candidate, Candidates
from common.domain.task import Task
from common.text.phrases import Phrase

POINTS = 64
"""The number of positions of each agent on the ring."""


class LeastLoad:
    """least-load: the agent with the fewest tasks per slot.

    Equally loaded agents are compared by how busy their machine is, if heartbeats report it, and then take turns.
    """

    because = Phrase("load {held}/{slots}, the lowest", "least-load", "held", "slots")

    def __call__(self, task: Task, candidates: Candidates, /) -> Candidate:
        return candidates.least(_load_key)


def _load_key(candidate: Candidate) -> Any:
    """Return an agent's sort key: its tasks per slot, then its CPU usage, then how recently it was chosen."""
    return candidate.load, candidate.busy, candidate.turn


class RoundRobin:
    """round-robin: the agents in turn, sorted by id.

    Continues after the last chosen agent, even if agents joined or left since.
    """

    because = Phrase("the next in turn", "round-robin")

    def __init__(self) -> None:
        self._last_agent = ""

    def __call__(self, task: Task, candidates: Candidates, /) -> Candidate:
        index = bisect_right(_Ids(candidates), self._last_agent)
        chosen = candidates[index if index < len(candidates) else 0]
        self._last_agent = chosen.agent
        return chosen


class _Ids:
    """The ids of candidates as a sequence for binary search."""

    def __init__(self, candidates: Candidates) -> None:
        self._candidates = candidates

    def __len__(self) -> int:
        return len(self._candidates)

    def __getitem__(self, index: int) -> str:
        return self._candidates[index].agent


class Random:
    """random: any agent with free capacity, with equal probability.

    It has no state, so it works well even if several schedulers choose independently.
    """

    because = Phrase("drawn among those that have room", "random")

    def __init__(self, source: random.Random | None = None) -> None:
        self._source = source or random.Random()

    def __call__(self, task: Task, candidates: Candidates, /) -> Candidate:
        return candidates[self._source.randrange(len(candidates))]


class Weighted:
    """weighted: each agent gets a share of the tasks in proportion to its weight (DTS_WEIGHT).

    Stride scheduling: each choice increases an agent's counter by 1 / weight, and the lowest counter is next.

    C. A. Waldspurger, W. E. Weihl: Stride Scheduling, MIT/LCS/TM-528, 1995. An agent that joins later, or was full
    for a while, starts at the counter of the others, so it does not get many tasks at once to catch up.
    """

    because = Phrase("weight {weight:g}: its share is due", "weighted", "weight")

    def __init__(self) -> None:
        self._counters: WeakKeyDictionary[Candidate, float] = WeakKeyDictionary()
        self._virtual_time = 0.0

    def __call__(self, task: Task, candidates: Candidates, /) -> Candidate:
        chosen = candidates.least(self._counter)
        self._virtual_time = self._counter(chosen)
        self._counters[chosen] = self._virtual_time + 1 / chosen.weight
        return chosen

    def _counter(self, candidate: Candidate) -> float:
        return max(self._counters.get(candidate, 0.0), self._virtual_time - 1 / candidate.weight)


class ConsistentHash:
    """consistent-hash: tasks with the same name go to the same agent; few of them move when agents join or leave.

    A ring of hashes. A task goes to the first agent with free capacity at or after the hash of its name.

    D. Karger et al.: Consistent Hashing and Random Trees, STOC 1997. If that agent is full, the next one on the ring
    takes the task, as in V. Mirrokni et al.: Consistent Hashing with Bounded Loads, SODA 2018.
    """

    because = Phrase("the first with room on the ring behind the task's name", "hash")

    def __init__(self) -> None:
        self._members: Sequence[Candidate] = ()
        self._hashes: list[int] = []
        self._agents: list[str] = []

    def __call__(self, task: Task, candidates: Candidates, /) -> Candidate:
        if candidates.members is not self._members:
            self._build_ring(candidates.members)
        start = bisect_right(self._hashes, _hash(task.spec.name))
        for step in range(len(self._agents)):
            found = candidates.get(self._agents[(start + step) % len(self._agents)])
            if found:
                return found
        return candidates[0]

    def _build_ring(self, members: Sequence[Candidate]) -> None:
        points = sorted(
            (_hash(f"{member.agent}/{number}"), member.agent) for member in members for number in range(POINTS)
        )
        self._members = members
        self._hashes = [point for point, _ in points]
        self._agents = [agent for _, agent in points]


def _hash(text: str) -> int:
    return int.from_bytes(hashlib.blake2b(text.encode(), digest_size=8).digest(), "big")


class LabelMatch:
    """label-match: of the agents with the required labels, the one that has the fewest others.

    Keeps agents with special labels free for tasks that need them. Of equal agents, the least loaded is chosen.

    All candidates have the required labels, whatever the strategy.
    """

    because = Phrase("the closest match of labels; load {held}/{slots}", "label-match", "held", "slots")

    def __call__(self, task: Task, candidates: Candidates, /) -> Candidate:
        return candidates.least(_label_count_key)


def _label_count_key(candidate: Candidate) -> Any:
    """Return an agent's sort key: its number of labels, then its tasks per slot, then how recently it was chosen."""
    return len(candidate.labels), candidate.load, candidate.turn
