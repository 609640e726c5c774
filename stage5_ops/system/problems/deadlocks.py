"""Ends the wait of a parent whose children can't start, because waiting parents hold what they need.

Only a request that waits makes a task a waiting parent. Any other task is expected to end, and to free its slots.
"""

from collections.abc import Iterator
from functools import cache

from common.domain.batches import batches
from common.domain.messages import ONLY_SUBTASKS
from common.domain.status import Status
from common.features.operations.declarations import Operations, changes
from common.features.stage5.teams.projects import stored_key
from common.store.tasks import TaskStore
from common.strategies.pool import Requirements, fits, requirements_of
from stage5_ops.access.secrets.placement import SecretLabels
from stage5_ops.automation.descendants.wait_store import (
    LASTS,
    Wait,
    inherit_turn,
    open_descendants,
    read_wait,
    write_wait,
)
from stage5_ops.base.store.loans import ownerships_for_placement
from stage5_ops.base.store.tasks import StoredTask, read_task, read_tasks
from stage5_ops.system.problems.finding.fleet import FleetReader, State
from stage5_ops.system.problems.finding.holders import held_tasks
from stage5_ops.system.problems.finding.store import SurveyStore
from stage5_ops.system.problems.finding.waiting import MOST_TASKS

CHECK_EVERY = LASTS + 0.5
"""Two checks in a row must agree. Between them, the Wait of a parent that has gone back to work expires."""
_LIMIT = "the limit {}. Give parents and children different `limits`"
_FEWER = "or give the parents `limits` that leave room for their children"
_QUOTA = f"their project's whole quota maxRunning. Ask an admin to raise it, {_FEWER}"
_SLOTS = f"all slots that fit them. Add slots (DTS_SLOTS), {_FEWER}"
_ATTEMPT = StoredTask.task_id, StoredTask.attempt, StoredTask.status, StoredTask.project_text


class StoreDeadlocks(Operations):
    """Only stage5_ops.system.confinement calls this."""

    @changes(None, None)
    def check_wait(self, task_id: str, waits: bool) -> str:
        """Note that a task has read an unfinished descendant. Returns why it must not wait for it, or ''.

        For a few seconds, requests that don't wait get the reason too, because commands ignore the errors of waits.
        """
        task, now = read_task(self._store, task_id, *_ATTEMPT), self._store.now()
        wait = read_wait(self._store, task) or Wait(now, now)
        if waits and not wait.refusal:
            if abs(now - wait.checked_at) >= CHECK_EVERY:
                suspects, why = _Search(self._store, task.project).deadlock(task_id)
                wait = Wait(wait.since, now, suspects, why if suspects == wait.suspects else "")
                if wait.refusal:
                    # Otherwise the next parent in the queue would take the freed slot, and block the children again.
                    inherit_turn(self._store, suspects.split())
            write_wait(self._store, task, wait)
        return wait.refusal


class _Search:
    def __init__(self, store: TaskStore, project: str) -> None:
        self._store, self._survey, self._project = store, SurveyStore(store), project
        self._since, self._holders = cache(self._read_since), cache(self._read_holders)

    def deadlock(self, task_id: str) -> tuple[str, str]:
        """Return the tasks that block each other, and why. Only the one that began to wait last gets an answer."""
        todo, blockers, why, own = {task_id}, set[str](), "", (self._since(task_id), task_id)
        while todo:
            parent, found = todo.pop(), set[str]()
            if not self._since(parent) or (self._since(parent), parent) > own:
                return "", ""
            for holders, what in self._obstacles(parent):
                if not holders:
                    return "", ""
                found.update(holders)
                why = why or what
            if not found:
                return "", ""
            todo |= found - blockers
            blockers |= found
        if task_id not in blockers or not why:
            return "", ""
        return " ".join(sorted(blockers)), f"its subtasks can never start, because waiting parents hold {why}"

    def _obstacles(self, parent: str) -> Iterator[tuple[list[str], str]]:
        """For each descendant that needs no other, yield the waiting parents that hold it up, and what they hold."""
        for ids in batches(open_descendants(self._store, parent, MOST_TASKS), 50):
            stored = read_tasks(self._store, ids, StoredTask.task_id, StoredTask.waits_for)
            tasks = self._store.summaries([task.task_id for task in stored if not task.waits_for])
            narrowed = SecretLabels(self._store)(tasks)
            for task in tasks:
                if task.status is Status.RUNNING:
                    yield [task.task_id] if self._since(task.task_id) else [], ""
                elif not task.status.final:
                    placed, _ = narrowed.get(task.task_id, (task, ""))
                    yield self._holders(requirements_of(placed), tuple(task.spec.limits.items()))

    def _read_holders(self, asked: Requirements, limits: tuple[tuple[str, int], ...]) -> tuple[list[str], str]:
        for key, slots in limits:
            ids = list(filter(self._since, self._survey.limit_holder_ids(stored_key(self._project, key))))
            if len(ids) >= slots:
                return ids, _LIMIT.format(key)
        machines = ownerships_for_placement(self._store)
        fleet = FleetReader(self._store).read(self._store.now()).serving(self._project, machines)
        if self._store.running_quota(self._project):
            tasks = [held.task for held in held_tasks(self._store, fleet.agents)]
            if all(map(self._since, ids := [task.task_id for task in tasks if task.project == self._project])):
                return ids, _QUOTA
        ids = []
        others = [
            agent.name
            for agent in fleet.agents.values()
            if (agent.state is State.UNKNOWN or agent.unready == ONLY_SUBTASKS) and fits(agent.abilities, asked)
        ]
        for load in self._survey.loads([*fleet.ready_for(asked), *others]):
            ids += (parents := list(filter(self._since, self._survey.held_ids(load.name))))
            if len(parents) < load.slots:
                return [], ""
        return ids, _SLOTS

    def _read_since(self, task_id: str) -> float:
        """Return since when a task has been a waiting parent; 0 if it is none."""
        task = read_task(self._store, task_id, *_ATTEMPT)
        wait = task.status == Status.RUNNING and task.project == self._project and read_wait(self._store, task)
        return wait.since if wait and not wait.refusal else 0
