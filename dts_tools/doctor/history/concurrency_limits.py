"""ConcurrencyLimitCheck: a task gets an agent only while its limits allow that. I18."""

import math
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import zip_longest

from common.domain.status import IN_PROGRESS
from dts_tools.doctor.history.invariants import I18, Violation
from dts_tools.doctor.history.records import Entry, TaskRecords


@dataclass(slots=True)
class ConcurrencyLimitCheck:
    """When tasks with limits were with an agent. Keeps nothing about other tasks."""

    _moments: dict[str, list[tuple[float, int, str, Entry]]] = field(default_factory=lambda: defaultdict(list))
    """For each key: when a task was assigned, how many tasks its limit allows, its id, and the entry. If it left its
    agent, the number is 0.
    """

    _with_agents: dict[str, dict[str, Entry]] = field(default_factory=dict)
    """For each key: the tasks that had its slots after the moments that are checked already."""

    def note(self, life: TaskRecords) -> None:
        """Remember when this task was with an agent."""
        if life.stored is None or not life.stored.limits:
            return
        moves = [entry for entry in life.entries if (entry.after in IN_PROGRESS) != (entry.before in IN_PROGRESS)]
        for came, left in zip_longest(moves[::2], moves[1::2]):
            # Histories don't say in which order things happened within a millisecond.
            if left is None or left.at > came.at:
                for key, most in life.stored.limits.items():
                    self._moments[key].append((came.at, most, life.task_id, came))
                    if left:
                        self._moments[key].append((left.at, 0, life.task_id, left))

    def violations(self, before: float = math.inf) -> Iterator[Violation]:
        """Yield each task that was assigned `before` a time although others had all slots, and forget that period."""
        for key, noted in sorted(self._moments.items()):
            with_agents = self._with_agents.pop(key, {})
            moments = [moment for moment in noted if moment[0] < before]
            noted[:] = [moment for moment in noted if moment[0] >= before]
            # Within a millisecond, tasks that leave count first, then those with the strictest limits.
            for _, most, task_id, entry in sorted(moments, key=lambda moment: moment[:3]):
                if not most:
                    with_agents.pop(task_id, None)
                    continue
                if len(with_agents) >= most:
                    others = tuple(other.raw for other in with_agents.values())
                    seen = f"it was assigned while {len(with_agents)} tasks had the limit {key!r}; it allows {most}"
                    yield Violation(I18, task_id, seen, (entry.raw, *others))
                with_agents[task_id] = entry
            if with_agents:
                self._with_agents[key] = with_agents
            if not noted:
                del self._moments[key]
