"""Finds tasks further back in the ready queue that can start, while those at its front wait for full agents.

For example, the first 5,000 tasks need the one machine with a GPU, and the next task can run anywhere. That task should
overtake them, or all other machines would stay idle.

To find it quickly, each project's tasks are grouped by their requirements: what they need of an agent. Only the start
of a long group stays in the queue. The rest is parked: it waits outside the queue until `Parking.unpark` puts it back.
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


class QueueLookahead:
    """Searches each project's part of the queue by itself, and only while one of its machines has capacity."""

    def __init__(self, store: TaskStore, placement: Placement, clock: Clock, parking: Parking | None = None) -> None:
        """Set up the search for tasks that can start, while those at the front of the queue wait for full agents."""
        self._placement = placement
        create_index = partial(_QueueIndex, store, placement, clock, parking)
        self._index_of_project = cache(create_index)
        """Returns a project's ready tasks, grouped by what they require of an agent. Each index is created once."""
        self.is_searching = False
        """Whether the last search has left a part of the queue unread."""

    def next_tasks(self, front: Sequence[Task]) -> list[Task]:
        """Return tasks from further back in the queue that an agent can take now. Raises Unavailable.

        `front` has the tasks at the front of the queue, which were tried already. Only their projects are searched,
        each for at most as many tasks as `front` has.
        """
        front_projects = dict.fromkeys(task.project for task in front)  # each project once, in order
        projects = [project for project in front_projects if self._placement.has_capacity_for_project(project)]
        found = []
        for project in projects:
            found += self._index_of_project(project).next_tasks(len(front))
        self.is_searching = any(self._index_of_project(project).has_ungrouped() for project in projects)
        return found

    def replace_blocked_tasks(self, front: Sequence[Task]) -> Sequence[Task]:
        """Return the front of the queue, with each blocked project's tasks replaced by later ones that can start.

        For example, projects A and B share an agent that has a free slot. All of A's tasks in `front` wait for another,
        full agent, so A is blocked. A has a later task that could use the slot, but `front` is assigned first, so B
        would get the slot every time. Moving that task into `front` gives A its turn.
        """
        projects = {task.project for task in front}
        if len(projects) <= 1:
            return front
        competing_projects = projects & self._placement.projects_sharing_capacity()
        for project in sorted(competing_projects):
            project_tasks = [task for task in front if task.project == project]
            if self._are_all_blocked(project_tasks):
                startable = self._index_of_project(project).next_tasks(len(project_tasks))
                later_tasks = (task for task in startable if task not in project_tasks)
                front = _replace_tasks(front, project, later_tasks)
        return front

    def _are_all_blocked(self, tasks: Sequence[Task]) -> bool:
        requirements = self._placement.requirements_by_task(tasks).values()
        return not any(map(self._placement.has_capacity, requirements))

    def clear_cache(self) -> None:
        """Drop the cached index of the queue. Call this when the queue is too short to need a search."""
        self._index_of_project.cache_clear()


def _replace_tasks(tasks: Sequence[Task], project: str, replacements: Iterator[Task]) -> list[Task]:
    """Return `tasks`, where those of `project` are replaced as long as there are replacements."""
    result = []
    for task in tasks:
        if task.project == project:
            result.append(next(replacements, task))
        else:
            result.append(task)
    return result


class _QueueIndex:
    """Groups a project's ready tasks by their requirements, in memory. The groups may be out of date."""

    def __init__(
        self, store: TaskStore, placement: Placement, clock: Clock, parking: Parking | None, project: str
    ) -> None:
        self._parking = parking
        self._unparked_count = 0
        """The value of `Parking.unparked_count` when the queue was last read."""
        self._store = store
        self._placement = placement
        self._clock = clock
        self._project = project
        self._groups: dict[Requirements, dict[str, int]] = {}
        """For each group, the ids of its tasks with their positions in the queue, in that order."""
        self._ungrouped: dict[str, int] = {}
        """The same for the tasks that are in no group yet."""
        self._next_read_at = 0.0

    def next_tasks(self, limit: int) -> list[Task]:
        """Return the first ready tasks for which an agent has capacity. Raises Unavailable.

        Tasks with the same requirements form a group, which maps their ids to their positions in the ready queue.
        """
        self._update_groups()
        group_by_chosen_id = self._choose_earliest_startable(limit)
        ready = self._read_ready(list(group_by_chosen_id))
        # The groups are a cache, so remove the tasks that have left the queue since it was read.
        no_longer_ready = group_by_chosen_id.keys() - {task.task_id for task in ready}
        for task_id in no_longer_ready:
            group = group_by_chosen_id[task_id]
            del group[task_id]
        return ready

    def _choose_earliest_startable(self, limit: int) -> dict[str, dict[str, int]]:
        """Return the ids of the `limit` earliest tasks that an agent can take now, each mapped to its group.

        The caller needs the group to remove a task that turns out to have left the queue.
        """
        group_by_position_and_id = {}
        for requirements, group in self._groups.items():
            if self._placement.has_capacity(requirements):
                # A group is in queue order, so its later tasks can't be among the `limit` earliest.
                for task_id, position in islice(group.items(), limit):
                    group_by_position_and_id[position, task_id] = group
        # The keys are (position, task id), so the smallest keys are the earliest tasks.
        earliest = nsmallest(limit, group_by_position_and_id)
        return {task_id: group_by_position_and_id[position, task_id] for position, task_id in earliest}

    def has_ungrouped(self) -> bool:
        return bool(self._ungrouped)

    def _update_groups(self) -> None:
        """Group the next batch of tasks by their requirements. If all are grouped, reread the queue when due."""
        unparked_count = self._parking.unparked_count if self._parking else 0
        next_read_at = self._next_read_at
        have_parked_tasks_returned = unparked_count != self._unparked_count
        if have_parked_tasks_returned:
            # They may be ahead of the known tasks, so read the queue sooner.
            next_read_at -= QUEUE_READ_INTERVAL
        if not self._ungrouped and self._clock.monotonic() >= next_read_at:
            self._unparked_count = unparked_count
            self._read_queue()
        if self._ungrouped:
            self._group_next_batch()

    def _read_queue(self) -> None:
        """Read the ids in the project's queue. Update the positions in the groups, and drop the tasks that have left.

        Tasks that are in no group yet go to `_ungrouped`.
        """
        queued_ids = self._store.ready_ids(self._project)
        positions = {task_id: position for position, task_id in enumerate(queued_ids)}
        pause = QUEUE_READ_INTERVAL + QUEUE_READ_INTERVAL_PER_TASK * len(positions)
        self._next_read_at = self._clock.monotonic() + pause
        # Each known task is moved from `positions` to its group, so only the new tasks remain in `positions`.
        groups = {}
        for requirements, old_group in self._groups.items():
            group = {}
            for task_id in old_group:
                if task_id in positions:
                    group[task_id] = positions.pop(task_id)
            if group:
                groups[requirements] = group
        self._groups = groups
        self._ungrouped = positions

    def _group_next_batch(self) -> None:
        """Add a batch of ungrouped tasks to their groups, or park them if their group is long and has to wait.

        For example, 5,000 tasks need the one GPU agent, which is full. The first MAX_QUEUED_PER_GROUP of them join the
        group and stay in the ready queue. The others are parked, so that later searches need not read them.
        """
        positions = self._take_ungrouped_batch()
        tasks = {task.task_id: task for task in self._read_ready(list(positions))}
        groups_to_sort = set()
        has_capacity = cache(self._placement.has_capacity)
        to_park = defaultdict(list)
        for task_id, requirements in self._placement.requirements_by_task(list(tasks.values())).items():
            group = self._groups.setdefault(requirements, {})
            last_position = next(reversed(group.values()), 0)
            if positions[task_id] < last_position:
                # A group is sorted by queue position, and this task belongs before its end. Add it, and sort later.
                groups_to_sort.add(requirements)
            elif self._parking and len(group) >= MAX_QUEUED_PER_GROUP and not has_capacity(requirements):
                to_park[requirements].append(tasks[task_id])
                continue
            group[task_id] = positions[task_id]
        for requirements in groups_to_sort:
            self._groups[requirements] = _sorted_by_position(self._groups[requirements])
        if self._parking:
            for requirements, backlog in to_park.items():
                self._parking.park_backlog(backlog, requirements)

    def _take_ungrouped_batch(self) -> dict[str, int]:
        """Remove the first ungrouped tasks from their list, and return their queue positions by task id."""
        positions = dict(islice(self._ungrouped.items(), MAX_TASKS_PER_READ))
        for task_id in positions:
            del self._ungrouped[task_id]
        return positions

    def _read_ready(self, task_ids: list[str]) -> list[Task]:
        """Return those of these tasks that are still in the queue."""
        if not task_ids:
            return []
        ready = self._store.ready_tasks(len(task_ids), among=task_ids)
        # The tasks were read with only a few fields. An agent of an older version may not support one of the others, so
        # while such an agent is live, read them all.
        if ready and self._placement.needs_task_details:
            return self._store.read_details(ready)
        return ready


def _sorted_by_position(positions: dict[str, int]) -> dict[str, int]:
    return {task_id: positions[task_id] for task_id in sorted(positions, key=positions.__getitem__)}
