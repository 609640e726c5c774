"""Finding tasks by filters, in both orders and page by page, with a limited number of reads per call."""

import random
from collections.abc import Iterator
from itertools import product
from typing import Any

import pytest
from redis import Redis

from common.domain.query import Query
from common.domain.status import IN_PROGRESS, Status
from common.domain.task import Submission, Task
from common.features.queries import search
from common.store.tasks import TaskStore
from tests.support.task_driver import AGENT, TaskDriver

ANY = {"oldest first": True, "newest first": False}
BOTH = pytest.mark.parametrize("oldest_first", ANY.values(), ids=ANY)


def pages(store: TaskStore, query: Query, limit: int) -> Iterator[list[Task]]:
    cursor = ""
    while True:
        page = store.find(query, limit, cursor)
        assert len(page.tasks) <= limit
        yield page.tasks
        cursor = page.next_cursor
        if not cursor:
            return


def found(store: TaskStore, limit: int = 50, **asked: Any) -> list[str]:
    return [task.task_id for page in pages(store, Query(**asked), limit) for task in page]


def varied_tasks(driver: TaskDriver) -> None:
    """Tasks with many statuses, types, names and tags."""
    for number, status in enumerate([*Status] * 3):
        tags = {"odd": str(number % 2), "third": str(number % 3)}
        kind = "PYTHON" if number % 2 else "SHELL"
        driver.reach(status, task_id=f"z-{number:02}", name=f"n{number % 4}-x", type=kind, tags=tags)


@pytest.mark.parametrize(
    "asked",
    [
        {},
        {"types": ("PYTHON",)},
        {"types": ("SHELL", "PYTHON")},
        {"name": "n1"},
        {"agents": (AGENT,)},
        {"agents": (AGENT, "agent-9")},
        {"tags": {"odd": "1"}},
        {"tags": {"odd": "1", "third": "2"}},
        {"tags": {"odd": "2"}},
        {"types": ("SHELL",), "name": "n2-", "tags": {"odd": "0"}},
    ],
    ids=repr,
)
def test_exactly_the_matching_tasks_are_found(asked: dict[str, Any], driver: TaskDriver) -> None:
    varied_tasks(driver)
    everything = found(driver.store, oldest_first=True)
    assert len(everything) == 21
    wanted = [task_id for task_id in everything if search.matches_query(Query(**asked), driver.task(task_id))]
    for limit, oldest_first in product((1, 4, 100), ANY.values()):
        by_status = found(driver.store, limit, oldest_first=oldest_first, statuses=tuple(Status), **asked)
        assert sorted(by_status) == sorted(wanted), (limit, oldest_first)
        in_order = found(driver.store, limit, oldest_first=oldest_first, **asked)
        assert in_order == (wanted if oldest_first else wanted[::-1]), (limit, oldest_first)


@BOTH
@pytest.mark.parametrize("limit", [1, 2, 5, 100])
def test_several_statuses_are_merged_by_time(oldest_first: bool, limit: int, driver: TaskDriver) -> None:
    names = [driver.submit(task_id=f"m-{number:02}") for number in range(12)]
    mixed = random.Random(7).sample(names, 8)
    for task_id in mixed[:4]:
        driver.store.cancel([task_id], "tester")
    statuses = (Status.CANCELLED, Status.PENDING, Status.FAILED)
    scores = {name: driver.store._redis.zscore(f"tasks:{driver.task(name).status}", name) for name in names}
    expected = sorted(names, key=lambda name: (scores[name] or 0, name), reverse=not oldest_first)
    assert found(driver.store, limit, statuses=statuses, oldest_first=oldest_first) == expected


@BOTH
@pytest.mark.parametrize(
    "statuses", [(Status.RUNNING,), (Status.SCHEDULED, Status.DISPATCHED), tuple(sorted(IN_PROGRESS))], ids=str
)
def test_a_filter_by_agent_finds_its_current_tasks(
    statuses: tuple[Status, ...], oldest_first: bool, redis: Redis, driver: TaskDriver
) -> None:
    varied_tasks(driver)
    held = sorted(name for name in found(driver.store) if driver.task(name).status in statuses)
    assert sorted(found(driver.store, 2, agents=(AGENT,), statuses=statuses, oldest_first=oldest_first)) == held
    assert found(driver.store, agents=("agent-9",), statuses=statuses) == []
    for status in Status:
        redis.rename(f"tasks:{status}", f"aside:{status}")
    assert sorted(found(driver.store, agents=(AGENT,), statuses=statuses)) == held, "however many others there are"
    for status in Status:
        redis.rename(f"aside:{status}", f"tasks:{status}")


@BOTH
def test_many_tasks_of_one_millisecond_are_returned_once(oldest_first: bool, redis: Redis, driver: TaskDriver) -> None:
    names = [f"n-{number:03}" for number in range(60)]
    driver.store.submit([Submission.of(task_id=name, content="true") for name in names], "tester", driver.ids)
    redis.zadd("tasks:all", dict.fromkeys(names, 1_000_000))
    expected = names if oldest_first else names[::-1]
    for limit in (1, 7, 59, 60, 61):
        assert found(driver.store, limit, oldest_first=oldest_first) == expected
        assert found(driver.store, limit, oldest_first=oldest_first, name="t") == expected


@BOTH
@pytest.mark.parametrize("bounds", [(1, 1), (3, 2), (2000, 4)])
def test_one_call_reads_a_limited_number_and_the_next_one_continues(
    bounds: tuple[int, int], oldest_first: bool, monkeypatch: pytest.MonkeyPatch, driver: TaskDriver
) -> None:
    monkeypatch.setattr(search, "MAX_SCANNED", bounds[0])
    monkeypatch.setattr(search, "BATCH_SIZE", bounds[1])
    for number in range(20):
        driver.submit(task_id=f"t-{number:02}", name="needle" if number in (3, 4, 17) else "hay")
    sizes = [len(page) for page in pages(driver.store, Query(name="needle", oldest_first=oldest_first), 2)]
    assert sum(sizes) == 3
    assert len(sizes) >= 20 // bounds[0]
    expected = ["t-03", "t-04", "t-17"]
    assert found(driver.store, 2, name="needle", oldest_first=oldest_first) == (
        expected if oldest_first else expected[::-1]
    )


@BOTH
def test_tasks_created_or_deleted_between_pages_hide_or_repeat_no_others(
    oldest_first: bool, driver: TaskDriver
) -> None:
    names = [driver.submit(task_id=f"p-{number:03}", tags={"of": "these"}) for number in range(60)]
    query = Query((Status.PENDING, Status.FAILED), tags={"of": "these"}, oldest_first=oldest_first)
    seen: list[str] = []
    for number, page in enumerate(pages(driver.store, query, 7)):
        seen += [task.task_id for task in page]
        # One that was returned, one that was not, and the last one, at which the next page begins.
        driver.store.cancel([*seen[number : number + 1], *seen[-1:], names[number + 20]], "tester")
        driver.submit()
    assert len(seen) == len(set(seen))
    assert all(driver.task(name).status is Status.CANCELLED for name in set(names) - set(seen))


def test_invalid_tasks_are_skipped(redis: Redis, driver: TaskDriver) -> None:
    driver.submit(task_id="good", tags={"a": "b"})
    redis.set("task:text", "somebody's")
    redis.zadd("tasks:all", {"text": 1e12, "nobody": 1e12, "odd": 1e12})
    redis.hset("task:odd", mapping={"taskId": "odd", "status": "PENDING", "tags": "[1", "name": "task"})
    assert found(driver.store, tags={"a": "b"}) == ["good"]
    assert found(driver.store, name="task") == ["good"]
    redis.delete("task:text", "task:odd")
    redis.zrem("tasks:all", "text", "nobody", "odd")
