"""Lists have no gap and no repeat while tasks move, are retried, and their ids recur. The same seed, the same steps."""

import os
from collections import Counter
from collections.abc import Callable, Iterator
from itertools import count
from random import Random
from typing import Any

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.query import Query
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.features.workflows.workflow import Workflow
from common.service.store_service import StoreService
from common.store.keys import Keys
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.history.archive.keys import ArchiveKeys
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.store import ArchivedStore
from stage5_ops.history.runs.operations import StoreRuns
from tests.stage5.console.conftest import ConsoleBackend
from tests.stage5.history.archive.moving.world import HASH_LEAVES, World
from tests.stage5.history.archive.reading.history import BROKE, Moves, drain

pytestmark = pytest.mark.long

SEEDS = int(os.environ.get("PAGING_SEEDS", "2"))
Key = tuple[str, str]
"""An id and a creation time."""


class Busy(ConsoleBackend):
    """A system in which something may happen between any two requests of a reader."""

    def __init__(self, redis: Redis, archive: Archive, seed: int) -> None:
        super().__init__(redis)
        self.random, self._numbers = Random(seed), count()
        self.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 600)
        self.store = ArchivedStore(redis, self.keys, archive=archive)
        self.service = StoreService(self.store, IdGenerator(SystemClock()))  # type: ignore[assignment]
        self.moves, self.jobs = Moves(self.store, archive), StoreJobs.on(self.service)
        self.jobs.put_job("job", Job.of({"task": {"content": "true"}}), "ada")
        self.tasks: dict[Key, Task] = {}
        self.workflows: set[Key] = set()
        self.changed: set[Key] = set()
        reading = ArchivedStore(redis, self.keys, archive=archive)
        for part, names in ((reading.source, ("border", "ask")), (reading._live, ("listed", "outdated"))):
            for name in names:
                setattr(part, name, self._disturbed(getattr(part, name)))
        self.reader = StoreService(reading, IdGenerator(SystemClock()))

    def act(self) -> None:
        self.random.choice((self.add, self.add, self._end, self._retry, self._move, self._move))()

    def add(self) -> None:
        name = f"{self.random.choice('aZ_-9')}{self.random.randrange(8)}".join(("t", "x"))
        kind = self.random.choice(("task", "task", "run", "workflow"))
        if kind == "run":
            name = self.jobs.run_job("job", {}, "ada")["taskId"]
        elif self.redis.exists(f"{kind}:{name}", *([f"task:{name}.a"] if kind == "workflow" else [])):
            return
        elif kind == "task":
            self.submit(name, tags={"team": self.random.choice("ab")})
        else:
            self.service.submit_workflow(name, Workflow.of({"tasks": {"a": {"content": "true"}}}), "ada")
            self.workflows.add((name, str(self.redis.hget(f"workflow:{name}", "createdAt"))))
            name += ".a"
        self._note(name)
        if self.random.random() < 0.8:
            self._end(name)

    def _end(self, task_id: str = "") -> None:
        if task_id := task_id or self._one_of(Status.PENDING):
            self.ends(self.run(task_id, self.random.choice(("a1", "a2"))), self.random.choice((None, BROKE)))
            self._note(task_id)

    def _retry(self) -> None:
        if (task_id := self._one_of(Status.FAILED)) and self.service.retry([task_id], "ada") == [Answer.OK]:
            self._note(task_id)
            if self.random.random() < 0.5:
                self._end(task_id)

    def _move(self) -> None:
        """Let some of the ended tasks leave, in any order."""
        self.moves.archive()
        kept = ArchiveKeys(self.keys).kept
        for task_id in sorted(map(str, self.redis.zrange(kept, 0, -1))):
            self.redis.zadd(kept, {task_id: self.random.choice((0, 2**50))})
        drain(self.moves.mover.evict)
        if self.random.random() < 0.5:
            drain(self.moves.mover.drop_stubs)

    def _one_of(self, status: Status) -> str:
        newest = {task_id: task for (task_id, _), task in self.tasks.items()}
        return self.random.choice([task_id for task_id, task in newest.items() if task.status is status] or [""])

    def _note(self, task_id: str) -> None:
        task = self.store.get(task_id)
        assert task
        self.tasks[task_id, task.created_at] = task
        self.changed.add((task_id, task.created_at))

    def _disturbed(self, read: Callable[..., Any]) -> Callable[..., Any]:
        def disturbed(*args: Any) -> Any:
            if self.random.random() < 0.12:
                self.act()
            return read(*args)

        return disturbed

    def pages(self, read: Callable[[int, str], tuple[list[Any], str]]) -> Iterator[Any]:
        self.changed.clear()
        cursor = ""
        for _ in range(1000):
            limit = self.random.randint(1, 6)
            page, cursor = read(limit, cursor)
            assert len(page) <= limit
            yield from page
            if not cursor:
                return
        pytest.fail("the list does not end")


def _check_tasks(busy: Busy, query: Query, *, as_runner: bool = False) -> None:
    def read(limit: int, cursor: str) -> tuple[list[Task], str]:
        runs = StoreRuns.on(busy.reader)
        page = runs.find_runs(query, ["job"], limit, cursor) if as_runner else busy.reader.find(query, limit, cursor)
        return page.tasks, page.next_cursor

    listed = [(task.task_id, task.created_at) for task in busy.pages(read)]
    by_status = query.statuses and not as_runner
    wanted = sorted(
        (
            (task.updated_at if by_status else task.created_at, key)
            for key, task in busy.tasks.items()
            if key not in busy.changed
            and task.status in (query.statuses or Status)
            and task.agent in (query.agents or (task.agent,))
            and query.tags.items() <= task.spec.tags.items()
            and (task.job or not as_runner)
        ),
        reverse=not query.oldest_first,
    )
    assert [key for key in listed if key not in busy.changed] == [key for _, key in wanted], query
    # In a list by status, a task that gets its status again also gets a new place.
    assert by_status or max(Counter(listed).values(), default=1) == 1, query


def _check_runs(busy: Busy) -> None:
    def runs(limit: int, cursor: str) -> tuple[list[Any], str]:
        page = StoreJobs.on(busy.reader).job_runs("job", limit, cursor) or {}
        return [(run["createdAt"], run["taskId"]) for run in page["runs"]], page["cursor"]

    before = {key[::-1] for key, task in busy.tasks.items() if task.job}
    listed = list(busy.pages(runs))
    assert listed == sorted(before.union(listed), reverse=True)
    before = {key[::-1] for key in busy.workflows}
    listed = [(one["createdAt"], one["workflowId"]) for one in busy.pages(busy.reader.workflows)]
    assert listed == sorted(before.union(listed), reverse=True)


def _play(redis: Redis, archive: Archive, seed: int, *, rounds: int) -> None:
    busy = Busy(redis, archive, seed)
    busy.moves.archive()
    for _ in range(25):
        busy.add()
        busy.act()
    ended = (Status.FAILED, Status.SUCCESS)
    for _ in range(rounds):
        for oldest_first in (False, True):
            for asked in ({}, {"statuses": ended}, {"statuses": ended[:1], "tags": {"team": "a"}}, {"agents": ("a1",)}):
                _check_tasks(busy, Query(oldest_first=oldest_first, **asked))
            _check_tasks(busy, Query(ended[: busy.random.randint(0, 2)], oldest_first=oldest_first), as_runner=True)
        _check_runs(busy)
        statuses = Counter(task.status for task in busy.tasks.values())
        assert +Counter(busy.service.counts()) == statuses
        assert busy.service.count(Query(since=1.0)) == (len(busy.tasks), True)
        assert busy.service.count(Query(ended[:1], since=1.0)) == (statuses[Status.FAILED], True)
        assert busy.service.count(Query(agents=("a1",))) == (
            sum(one.agent == "a1" for one in busy.tasks.values()),
            True,
        )
    assert len({task_id for task_id, _ in busy.tasks}) < len(busy.tasks), "no id has recurred"


@pytest.mark.parametrize("seed", range(SEEDS))
def test_lists_have_no_gap_and_no_repeat_while_tasks_move(redis: Redis, archive: Archive, seed: int) -> None:
    _play(redis, archive, seed, rounds=1)


def test_a_retried_task_that_leaves_redis_while_it_is_listed_is_only_in_its_new_place(
    redis: Redis, keys: Keys, local_archive: Archive, monkeypatch: pytest.MonkeyPatch
) -> None:
    world = World(redis, keys, local_archive)
    world.settle()
    world.ended("retried", fails=True)
    world.ended("other")
    world.settle(HASH_LEAVES)
    world.store.retry(["retried"], "ada")
    world.run("retried")
    outdated = world.store._live.outdated

    def leave_first(rows: Any) -> Any:
        world.settle(HASH_LEAVES)
        return outdated(rows)

    monkeypatch.setattr(world.store._live, "outdated", leave_first)
    page = world.store.find(Query((Status.FAILED, Status.SUCCESS), oldest_first=True))

    assert [task.task_id for task in page.tasks] == ["other", "retried"]
