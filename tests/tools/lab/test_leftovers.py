"""Detection of leftovers in a system at rest: stale registrations, unreported results and wrong index entries."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from redis import Redis

from common.domain.status import Status
from common.registries.memory import MemoryBroker, MemoryRegistry
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from dts_tools.demo.engine.leftovers import (
    active_tasks,
    agents_without_lease,
    find_leftovers,
    leftovers_at_rest,
    spooled_bytes,
)
from dts_tools.doctor.history.leftovers import check_leftovers
from dts_tools.lab.until import until
from tests.support.task_driver import TaskDriver
from tests.tools.doctor.conftest import NoWaitClock


@pytest.fixture
def registry() -> Iterator[MemoryRegistry]:
    with closing(MemoryRegistry(MemoryBroker())) as registry:
        yield registry


@pytest.fixture
def driver(redis: Redis, keys: Keys) -> TaskDriver:
    return TaskDriver(TaskStore(redis, keys), Leases(redis, keys))


def test_a_registered_agent_without_a_lease_is_a_leftover(redis: Redis, keys: Keys, registry: MemoryRegistry) -> None:
    store, leases = TaskStore(redis, keys), Leases(redis, keys)
    assert leases.take("sound", "b1", 60, {"slots": 1})
    assert leases.take("replaced", "new", 60, {"slots": 1})
    for agent, boot in (("sound", "b1"), ("replaced", "old"), ("gone", "b1")):
        registry.register("live-agents", agent, {"boot": boot})
    until(lambda: len(registry.members("live-agents")) == 3)
    assert [text.partition(":")[0] for text in agents_without_lease(registry, store)] == [
        "live-agents/gone",
        "live-agents/replaced",
    ]


def test_results_on_an_agents_disk_are_counted(tmp_path: Path) -> None:
    folder = tmp_path / "cluster.data" / "agent-1" / "spool" / "agent-1"
    folder.mkdir(parents=True)
    assert spooled_bytes(tmp_path) == 0
    (folder / "boot").write_text("12345")
    (tmp_path / "cluster.data" / "agent-1" / "notes").write_text("none of it")
    assert spooled_bytes(tmp_path) == 5


def test_a_system_is_busy_while_a_task_is_ready_or_under_way(redis: Redis, driver: TaskDriver) -> None:
    driver.reach(Status.SUCCESS, task_id="done")
    assert active_tasks(redis, driver.store) == 0
    driver.submit(task_id="ready")
    driver.running(task_id="running")
    assert active_tasks(redis, driver.store) == 2


def test_all_leftovers_of_a_system_are_reported(redis: Redis, keys: Keys, driver: TaskDriver, tmp_path: Path) -> None:
    driver.reach(Status.SUCCESS, task_id="done")
    traffic = [SimpleNamespace(name="queue:status", waiting=3), SimpleNamespace(name="queue:status:dead", waiting=7)]
    tap = SimpleNamespace(look=lambda: (traffic, {}))
    world: Any = SimpleNamespace(home=tmp_path, registry=None, tap=tap)
    messages = [
        str(one) for one in check_leftovers(find_leftovers(redis, driver.store, world, NoWaitClock(), 86_400.0))
    ]
    assert messages == ["I15: messages wait on 1 topics\n    queue:status: 3"]
    redis.zadd(keys.index(Status.FAILED), {"done": 1})
    lies = [str(one) for one in check_leftovers(find_leftovers(redis, driver.store, None, NoWaitClock(), 86_400.0))]
    assert lies == ["I15: 1 indexes, queues or lists are wrong\n    done: SUCCESS, but in tasks:FAILED"]


@pytest.mark.parametrize(
    ("waiting", "starts", "expected"),
    [([1, 1], False, {"queue:status": 1}), ([1, 0], False, {"queue:status": 0}), ([1, 1], True, None)],
    ids=["it stays", "it was on its way", "a schedule runs a task meanwhile"],
)
def test_a_message_is_left_only_if_it_stays_while_nothing_runs(
    redis: Redis, driver: TaskDriver, waiting: list[int], starts: bool, expected: dict[str, int] | None
) -> None:
    looks = iter(enumerate(waiting))

    def look() -> Any:
        number, count = next(looks)
        if starts:
            driver.reach(Status.SUCCESS, task_id=f"run-{number}")
        return [SimpleNamespace(name="queue:status", waiting=count)], {}

    world: Any = SimpleNamespace(home=None, registry=None, tap=SimpleNamespace(look=look))
    left = leftovers_at_rest(redis, driver.store, world, NoWaitClock(), 86_400.0)
    assert (left and left.waiting) == expected
