"""Services rest until the store has work for them."""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from typing import Any

import pytest
from fakeredis import FakeRedis
from redis import Redis

from common.clock import SystemClock
from common.domain.errors import Unavailable
from common.process.service import Service
from common.redis_client.connect import connect
from common.redis_client.key_watch import PAUSE_AFTER_DISCONNECT, KeyWatch
from common.startup.waker import AWAKE_MARGIN, MAX_IDLE_SLEEP, Waker
from common.store.keys import Keys
from dts_tools.demo.engine.in_process.fake_server import SharedFakeServer
from dts_tools.lab.until import until


class SteppedClock(SystemClock):
    now = 0.0

    def monotonic(self) -> float:
        return self.now


class Scan(Service):
    def __init__(self, redis: Redis) -> None:
        self.clock = SteppedClock()
        self.waker = Waker(KeyWatch(redis, self.clock), Keys(), self.clock)
        self.waker.work("work", due=["times"]).subscribe(self)

    def step(self) -> float:
        return 1.0

    def rests_after(self, seconds: float) -> bool:
        self.clock.now += seconds
        self.waker.step()
        return bool(self.idle_rest and self.idle_rest() == MAX_IDLE_SLEEP)

    def was_woken(self) -> bool:
        return bool(self.wakeup and self.wakeup.is_set())


@pytest.fixture(autouse=True)
def _short_polls(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("common.startup.waker.POLL_INTERVAL", 0.01)


@contextmanager
def resting(redis: Redis) -> Iterator[Scan]:
    scan = Scan(redis)
    with redis, closing(scan.waker):
        assert scan.rests_after(AWAKE_MARGIN)
        assert not scan.was_woken()
        yield scan


def test_a_busy_store_sends_one_hint_and_is_not_checked(own_redis: Callable[..., Any]) -> None:
    with resting(redis := connect(own_redis().url)) as scan:
        redis.set("other", 1)
        redis.set("work", 1)
        assert scan.waker.store.wait_for_changes(timeout=60) == {"work"}
        redis.set("work", 2)
        assert not scan.waker.store.wait_for_changes(timeout=0.01)
        assert not scan.rests_after(0)
        redis.config_resetstat()
        assert not scan.rests_after(AWAKE_MARGIN / 2)
        assert "cmdstat_exists" not in redis.info("commandstats")


def test_other_work_than_tasks_waits_for_no_head_start(
    own_redis: Callable[..., Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    with resting(redis := connect(own_redis().url)) as scan:
        monkeypatch.setattr(scan.clock, "wait", lambda *_: pytest.fail("the waker reads no hints during a pause"))
        redis.zadd("times", {"much later": 9e12})
        until(lambda: not scan.rests_after(0))
        assert scan.was_woken()


def test_lost_hints_wake_all_services_and_come_back(own_redis: Callable[..., Any]) -> None:
    with resting(redis := connect(own_redis().url)) as scan:
        redis.client_kill_filter(_type="normal", skipme=True)
        assert (scan.rests_after(0), scan.was_woken()) == (False, True)
        assert scan.rests_after(PAUSE_AFTER_DISCONNECT)
        redis.set("work", 1)
        redis.delete("work")
        until(lambda: not scan.rests_after(0))


def test_without_hints_any_time_counts_as_work(own_redis: Callable[..., Any]) -> None:
    redis: Any = connect(own_redis().url)
    redis.execute_command("ACL", "SETUSER", "default", "-client")
    with resting(redis) as scan:
        redis.zadd("times", {"much later": 9e12})
        assert (scan.rests_after(0), scan.was_woken()) == (False, True)


def test_no_service_rests_while_redis_is_away() -> None:
    server = SharedFakeServer()
    with resting(FakeRedis(server=server)) as scan:
        server.connected = False
        with pytest.raises(Unavailable):
            scan.waker.step()
        assert scan.was_woken()
