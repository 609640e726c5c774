"""Overtaking: finds tasks for agents with room while the front of the queue waits for full agents. Internal.

Without it, a backlog for one machine would keep all other machines idle. Most of a long backlog is parked, so that the
queue stays short enough to search: those tasks leave the queue until `Parking.unpark` puts them back.

A line is a project's tasks with equal requirements, in the order of the queue. These lines exist only in memory.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import cache, partial
from heapq import nsmallest
from itertools import islice

from common.clock import Clock
from common.domain.task import Task
from common.store.tasks import TaskStore
from common.strategies.pool import Requirements
from stage2_zk.scheduler.parking import Parking
from stage2_zk.scheduler.placement import Placement

MAX_TASKS_PER_READ = 1000
"""The most tasks whose requirements one call reads."""
MAX_QUEUED_PER_GROUP = 100
"""How many tasks with equal requirements stay in the queue while their agents are full."""
QUEUE_READ_INTERVAL = 0.1
"""Seconds between two reads of all ids in the queue."""
QUEUE_READ_INTERVAL_PER_TASK = 1e-5
"""Further seconds between those reads for each task in the queue, so that a long queue is read less often."""


class Overtaking:
    """Searches each project's part of the queue by itself, and only while one of its machines has room."""

    def __init__(self, store: TaskStore, placement: Placement, clock: Clock, parking: Parking | None = None) -> None:
        self._placement = placement
        # A function from a project to its lines. The cache keeps them between calls, until `clear_cache`.
        self._lines_of = cache(partial(_Lines, store, placement, clock, parking))
        self.is_searching = False
        """Whether the last call of `next_tasks` has left a part of the queue unread."""

    def next_tasks(self, front: Sequence[Task]) -> list[Task]:
        """Return ready tasks for which an agent has room. `front` has the tasks that were tried. Raises Unavailable."""
        front_projects = dict.fromkeys(task.project for task in front)
        projects = [project for project in front_projects if self._placement.has_capacity_for_project(project)]
        found = []
        for project in projects:
            found += self._lines_of(project).next_tasks(len(front))
        self.is_searching = any(self._lines_of(project).has_unsorted() for project in projects)
        return found

    def replace_blocked_tasks(self, front: Sequence[Task]) -> Sequence[Task]:
        """Return `front`, with the tasks of each blocked project replaced by later tasks of that project.

        A project is blocked if all its tasks in `front` wait for full agents. Without this, the backlog of another
        project would take each free slot of an agent that both may use.
        """
        projects = {task.project for task in front}
        if len(projects) <= 1:
            return front
        for project in sorted(projects & self._placement.projects_sharing_capacity()):
            its_tasks = [task for task in front if task.project == project]
            requirements = self._placement.requirements_by_task(its_tasks).values()
            is_blocked = not any(map(self._placement.has_capacity, requirements))
            if is_blocked:
                startable = self._lines_of(project).next_tasks(len(its_tasks))
                later_tasks = (task for task in startable if task not in its_tasks)
                front = _replace_tasks(front, project, later_tasks)
        return front

    def clear_cache(self) -> None:
        """Drop the lines, because the queue is short again."""
        self._lines_of.cache_clear()


def _replace_tasks(tasks: Sequence[Task], project: str, replacements: Iterator[Task]) -> list[Task]:
    """Return `tasks`, where those of `project` are replaced as long as there are replacements."""
    result = []
    for task in tasks:
        if task.project == project:
            result.append(next(replacements, task))
        else:
            result.append(task)
    return result


class _Lines:
    """Sorts a project's tasks into one line for each set of requirements. The lines are only hints, like the queue."""

    def __init__(
        self, store: TaskStore, placement: Placement, clock: Clock, parking: Parking | None, project: str
    ) -> None:
        self._parking = parking
        self._woken = 0
        """The value of `Parking.unparked_count` when the queue was last read."""
        self._store = store
        self._placement = placement
        self._clock = clock
        self._project = project
        self._lines: dict[Requirements, dict[str, int]] = {}
        """For each line, the ids of its tasks with their positions in the queue, in that order."""
        self._unsorted: dict[str, int] = {}
        """The same for the tasks that are in no line yet."""
        self._read_at = 0.0

    def next_tasks(self, limit: int) -> list[Task]:
        """Return the first ready tasks for which an agent has room. Raises Unavailable."""
        self._update_lines()
        # Collect the front of each line that can start. The keys sort by position, so the earliest tasks are chosen.
        line_of = {}
        for requirements, line in self._lines.items():
            if self._placement.has_capacity(requirements):
                for task_id, position in islice(line.items(), limit):
                    line_of[position, task_id] = line
        first = {task_id: line_of[position, task_id] for position, task_id in nsmallest(limit, line_of)}
        ready = self._read_ready(list(first))
        no_longer_ready = first.keys() - {task.task_id for task in ready}
        for task_id in no_longer_ready:
            line = first[task_id]
            del line[task_id]
        return ready

    def has_unsorted(self) -> bool:
        return bool(self._unsorted)

    def _update_lines(self) -> None:
        woken = self._parking.unparked_count if self._parking else 0
        read_at = self._read_at
        if woken != self._woken:
            # Woken tasks may come before those that are known, so the queue is read sooner.
            read_at -= QUEUE_READ_INTERVAL
        if not self._unsorted and self._clock.monotonic() >= read_at:
            self._woken = woken
            self._read_queue()
        if self._unsorted:
            self._sort_some()

    def _read_queue(self) -> None:
        """Update the positions in the lines, drop the tasks that have left the queue, and note the new ones."""
        positions = {task_id: position for position, task_id in enumerate(self._store.ready_ids(self._project))}
        self._read_at = self._clock.monotonic() + QUEUE_READ_INTERVAL + QUEUE_READ_INTERVAL_PER_TASK * len(positions)
        lines = {}
        for requirements, old_line in self._lines.items():
            line = {}
            for task_id in old_line:
                if task_id in positions:
                    line[task_id] = positions.pop(task_id)
            if line:
                lines[requirements] = line
        self._lines = lines
        self._unsorted = positions

    def _sort_some(self) -> None:
        """Move up to MAX_TASKS_PER_READ unsorted tasks to their lines, or park them if their line is long and has to wait."""
        positions = dict(islice(self._unsorted.items(), MAX_TASKS_PER_READ))
        for task_id in positions:
            del self._unsorted[task_id]
        disordered = set()
        tasks = {task.task_id: task for task in self._read_ready(list(positions))}
        has_capacity = cache(self._placement.has_capacity)
        surplus = defaultdict(list)
        for task_id, requirements in self._placement.requirements_by_task(list(tasks.values())).items():
            line = self._lines.setdefault(requirements, {})
            last_position = next(reversed(line.values()), 0)
            if positions[task_id] < last_position:
                # It has a higher priority than tasks that came earlier.
                disordered.add(requirements)
            elif self._parking and len(line) >= MAX_QUEUED_PER_GROUP and not has_capacity(requirements):
                surplus[requirements].append(tasks[task_id])
                continue
            line[task_id] = positions[task_id]
        for requirements in disordered:
            line = self._lines[requirements]
            self._lines[requirements] = {task_id: line[task_id] for task_id in sorted(line, key=line.__getitem__)}
        if self._parking:
            for requirements, alike in surplus.items():
                self._parking.park_backlog(alike, requirements)

    def _read_ready(self, task_ids: list[str]) -> list[Task]:
        """Return those of these tasks that are still in the queue."""
        if not task_ids:
            return []
        ready = self._store.ready_tasks(len(task_ids), among=task_ids)
        if ready and self._placement.needs_task_details:
            return self._store.read_details(ready)
        return ready
