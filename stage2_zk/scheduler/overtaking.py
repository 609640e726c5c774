"""Overtaking: finds tasks for agents with room while the front of the queue waits for full agents. Internal.

Without it, a backlog for one machine would keep all other machines idle. Most of a long backlog is parked, so that the
queue stays short enough to search.
"""

from collections import defaultdict
from collections.abc import Sequence
from functools import cache, partial
from heapq import nsmallest
from itertools import islice

from common.clock import Clock
from common.domain.task import Task
from common.store.tasks import TaskStore
from common.strategies.pool import Requirements
from stage2_zk.scheduler.parking import Parking
from stage2_zk.scheduler.placement import Placement

AT_ONCE = 1000
"""The most tasks whose requirements one call reads."""
LONGEST = 100
"""How many tasks with equal requirements stay in the queue while their agents are full."""
REST, REST_PER_TASK = 0.1, 1e-5
"""Seconds between two reads of all ids in the queue. A long queue is read less often."""


class Overtaking:
    """Searches each project's part of the queue by itself, and only while one of its machines has room."""

    def __init__(self, store: TaskStore, choices: Placement, clock: Clock, parking: Parking | None = None) -> None:
        self._choices = choices
        self._lines_of = cache(partial(_Lines, store, choices, clock, parking))
        self.is_searching = False
        """Whether the last call of `next_tasks` has left a part of the queue unread."""

    def next_tasks(self, front: Sequence[Task]) -> list[Task]:
        """Return ready tasks for which an agent has room. `front` has the tasks that were tried. Raises Unavailable."""
        projects = list(filter(self._choices.has_room_in, dict.fromkeys(task.project for task in front)))
        found = [task for project in projects for task in self._lines_of(project).next_tasks(len(front))]
        self.is_searching = any(self._lines_of(project).has_unsorted() for project in projects)
        return found

    def for_lent_agents(self, front: Sequence[Task]) -> Sequence[Task]:
        """Return `front`, where a project whose first tasks all wait for full agents has later tasks in their places.

        Otherwise the backlog of another project would take each free slot of an agent that both may use.
        """
        choices, projects = self._choices, {task.project for task in front}
        for project in sorted(projects & choices.sharing_room()) if len(projects) > 1 else ():
            own = [task for task in front if task.project == project]
            if not any(map(choices.has_room, choices.requirements(own).values())):
                later = (task for task in self._lines_of(project).next_tasks(len(own)) if task not in own)
                front = [next(later, task) if task.project == project else task for task in front]
        return front

    def forget(self) -> None:
        """Drop the lines, because the queue is short again."""
        self._lines_of.cache_clear()


class _Lines:
    """Sorts a project's tasks into one line for each set of requirements. The lines are only hints, like the queue."""

    def __init__(
        self, store: TaskStore, choices: Placement, clock: Clock, parking: Parking | None, project: str
    ) -> None:
        self._parking = parking
        self._woken = 0
        self._store, self._choices, self._clock, self._project = store, choices, clock, project
        self._lines: dict[Requirements, dict[str, int]] = {}
        """For each line, the ids of its tasks with their places in the queue, in the order of those places."""
        self._unsorted: dict[str, int] = {}
        self._read_at = 0.0

    def next_tasks(self, most: int) -> list[Task]:
        """Return the first ready tasks for which an agent has room. Raises Unavailable."""
        # Woken tasks may come before those that are known.
        woken = self._parking.woken if self._parking else 0
        read_at = self._read_at if woken == self._woken else self._read_at - REST
        if not self._unsorted and self._clock.monotonic() >= read_at:
            self._woken = woken
            self._read_queue()
        if self._unsorted:
            self._sort_some()
        lines = {
            (place, task_id): line
            for requirements, line in self._lines.items()
            if self._choices.has_room(requirements)
            for task_id, place in islice(line.items(), most)
        }
        first = {task_id: lines[place, task_id] for place, task_id in nsmallest(most, lines)}
        ready = self._read(list(first))
        for task_id in first.keys() - {task.task_id for task in ready}:
            del first[task_id][task_id]
        return ready

    def has_unsorted(self) -> bool:
        return bool(self._unsorted)

    def _read_queue(self) -> None:
        places = {task_id: place for place, task_id in enumerate(self._store.ready_ids(self._project))}
        self._read_at = self._clock.monotonic() + REST + REST_PER_TASK * len(places)
        self._lines = {
            requirements: left
            for requirements, line in self._lines.items()
            if (left := {task_id: places.pop(task_id) for task_id in line if task_id in places})
        }
        self._unsorted = places

    def _sort_some(self) -> None:
        places = {task_id: self._unsorted.pop(task_id) for task_id in list(islice(self._unsorted, AT_ONCE))}
        disordered = set()
        tasks = {task.task_id: task for task in self._read(list(places))}
        has_room = cache(self._choices.has_room)
        surplus = defaultdict(list)
        for task_id, requirements in self._choices.requirements(list(tasks.values())).items():
            line = self._lines.setdefault(requirements, {})
            if places[task_id] < next(reversed(line.values()), 0):
                # It has a higher priority than tasks that came earlier.
                disordered.add(requirements)
            elif self._parking and len(line) >= LONGEST and not has_room(requirements):
                surplus[requirements].append(tasks[task_id])
                continue
            line[task_id] = places[task_id]
        for requirements in disordered:
            self._lines[requirements] = dict(sorted(self._lines[requirements].items(), key=lambda item: item[1]))
        if self._parking:
            for requirements, alike in surplus.items():
                self._parking.park_backlog(alike, requirements)

    def _read(self, task_ids: list[str]) -> list[Task]:
        ready = self._store.ready(len(task_ids), among=task_ids) if task_ids else []
        return self._store.in_detail(ready) if ready and self._choices.mixed else ready
