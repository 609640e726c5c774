"""The clock that tests move (tests/support/clock.py): what follows it, and that no real process does."""

import subprocess
import sys
import threading
import time

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.task import Submission
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds
from dts_tools.lab.until import until
from tests.support.background import in_background
from tests.support.clock import DAY, HOUR, MINUTE, StoreClock
from tests.support.servers import USUAL, FakeRedisServer, SharedDatabase

SUBMITS_A_TASK = """
import sys
from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.task import Submission
from common.store.keys import Keys
from common.store.tasks import TaskStore
from common.redis_client.connect import connect

store = TaskStore(connect(sys.argv[1], answer_within=60), Keys())
(submitted,) = store.submit([Submission.of(content="true")], "tester", IdGenerator(SystemClock()))
print(submitted.task_id)
"""


def created_at(store: TaskStore, task_id: str) -> float:
    task = store.get(task_id)
    assert task
    return to_seconds(task.created_at)


def submit(store: TaskStore) -> str:
    (submitted,) = store.submit([Submission.of(content="true")], "tester", IdGenerator(SystemClock()))
    return submitted.task_id


@pytest.mark.parametrize("redis_at", [USUAL, "fake"], indirect=True)
def test_scripts_clients_and_services_see_the_same_moved_time(redis: Redis, keys: Keys, clock: StoreClock) -> None:
    store = TaskStore(redis, keys)
    submit(store)

    clock.advance(DAY)

    (in_pipeline, _), *_ = redis.pipeline().time().execute()
    seen = [created_at(store, submit(store)), redis.time()[0], in_pipeline, SystemClock().time()]
    assert seen == pytest.approx([time.time() + DAY] * 4, abs=MINUTE)


def test_a_store_that_is_created_later_has_the_moved_time_too(keys: Keys, clock: StoreClock) -> None:
    clock.advance(DAY)

    store = TaskStore(FakeRedisServer().client(), keys)

    assert created_at(store, submit(store)) == pytest.approx(time.time() + DAY, abs=MINUTE)


def test_a_lease_ends_when_its_time_is_skipped(redis: Redis, keys: Keys, clock: StoreClock) -> None:
    leases = Leases(redis, keys)
    assert leases.take("agent-1", "first", HOUR, {})

    clock.advance(HOUR - 5 * MINUTE)
    assert not leases.take("agent-1", "second", HOUR, {})

    clock.advance(5 * MINUTE)
    assert leases.take("agent-1", "second", HOUR, {})


def test_the_pause_of_a_service_ends_when_its_time_is_skipped(clock: StoreClock) -> None:
    pause = in_background(lambda: SystemClock().wait(threading.Event(), HOUR))
    until(lambda: clock._sleepers)

    clock.advance(HOUR)

    assert pause.result(timeout=MINUTE) is False


def test_another_process_keeps_the_real_time_on_the_same_redis(
    redis_at: SharedDatabase, redis: Redis, keys: Keys, clock: StoreClock
) -> None:
    clock.advance(DAY)

    task_id = subprocess.check_output([sys.executable, "-c", SUBMITS_A_TASK, redis_at.url], text=True).strip()

    assert created_at(TaskStore(redis, keys), task_id) == pytest.approx(time.time(), abs=HOUR)
