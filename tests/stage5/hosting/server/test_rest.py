"""A server that is alone rests, and all work wakes it."""

import json
import shlex
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from common.clock import SystemClock
from common.domain.errors import Unavailable
from common.process.service import Service
from common.process.settings import Settings
from common.transports.redis.client import connect
from dts_client import submittable
from dts_tools.lab.until import until
from stage5_ops.hosting.server.rest import SETTLE, Rest, RestWatch
from stage5_ops.hosting.server.rest_store import RESTING_HZ, USUAL_HZ
from tests.stage5.hosting.server.running import ServerProcess


class ShiftedClock(SystemClock):
    passed = jumped = 0.0

    def time(self) -> float:
        return 1000 + self.passed + self.jumped

    def monotonic(self) -> float:
        return self.passed


class Scan(Service):
    name = "descendants"

    def step(self) -> float:
        return 1.0


class Process:
    """A stepped watch, and one service that can rest."""

    def __init__(self, url: str) -> None:
        rest = Rest()
        self.resources = rest.resources(Settings(redis_url=url), partial(connect, url), "m")
        self.resources.clock = self.clock = ShiftedClock()
        self.redis, self.scan = self.resources.redis(), self.resources.paced(Scan())
        self.watch = RestWatch(rest, self.resources)

    def rests_after(self, seconds: float) -> bool:
        self.clock.passed += seconds
        self.watch.step()
        rests = self.scan.step() > 1
        assert self.redis.config_get("hz") == {"hz": str(RESTING_HZ if rests else USUAL_HZ)}
        return rests

    def was_woken(self) -> bool:
        return bool(self.scan.wakeup and self.scan.wakeup.is_set())


@pytest.fixture
def resting(own_redis: Callable[..., Any], monkeypatch: pytest.MonkeyPatch) -> Iterator[Process]:
    monkeypatch.setattr("stage5_ops.hosting.server.rest.LEAD", 0.01)
    process = Process(own_redis().url)
    with closing(process.resources), closing(process.watch):
        process.redis.zadd("schedules:next", {"nightly": 1_100_000})
        assert not process.rests_after(0)
        assert process.rests_after(SETTLE)
        yield process


def test_a_change_of_any_key_ends_the_rest_unless_it_is_routine(resting: Process) -> None:
    resting.redis.hset("agent:a", "boot", "1")
    assert resting.rests_after(1)
    assert not resting.was_woken()
    resting.redis.set("of-a-plug-in", "1")
    until(lambda: not resting.rests_after(0))
    assert resting.was_woken()


def test_no_rest_begins_while_a_task_waits(resting: Process) -> None:
    resting.redis.zadd("tasks:PENDING", {"delayed": 1})
    until(lambda: not resting.rests_after(0))
    assert not any(resting.rests_after(SETTLE) for _ in range(3))


def test_the_rest_ends_before_a_schedule_is_due(resting: Process) -> None:
    assert resting.rests_after(99 - SETTLE)
    assert not resting.rests_after(0.995)
    assert resting.was_woken()


def test_a_jump_of_the_clock_ends_the_rest(resting: Process) -> None:
    resting.clock.jumped = -500
    assert not resting.rests_after(0)
    assert resting.was_woken()


def test_a_lost_connection_ends_the_rest(resting: Process) -> None:
    resting.redis.client_kill_filter(_type="normal", skipme=True)
    with pytest.raises(Unavailable):
        resting.watch.step()
    assert resting.was_woken()
    assert [resting.rests_after(SETTLE) for _ in range(2)] == [False, True]


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path) as server:
        del server.env["DTS_SESSION"]
        yield server.start()


def wait_for_rest(server: ServerProcess) -> None:
    with server.store() as store:
        until(lambda: store.redis.config_get("hz") == {"hz": str(RESTING_HZ)}, within=60)
        until(
            lambda: (
                not any(client["cmd"] == "brpop" and "b" in client["flags"] for client in store.redis.client_list())
            ),
            within=60,
        )


@pytest.mark.long
def test_steps_notifications_and_schedules_wake_a_real_server(server: ServerProcess) -> None:
    with server.client() as client:
        wait_for_rest(server)
        assert submittable(client=client)(shlex.quote).map(["a"]).submit().get(15) == ["a"]
        wait_for_rest(server)
        assert client.test_notification(f"{server.url}/nowhere", 15)["state"] == "failed"
        client.apply_schedule("often", every="20s", task={"content": "true"})
        wait_for_rest(server)
        with server.store() as store:
            due, before = store.redis.zscore("schedules:next", "often"), store.redis.zcard("tasks:SUCCESS")
            assert due
            until(lambda: store.redis.zcard("tasks:SUCCESS") > before, within=due / 1000 - time.time() + 10)
    assert server.stop() == 0


@pytest.mark.long
def test_a_manager_that_is_killed_at_rest_does_not_wait_for_its_old_session(server: ServerProcess) -> None:
    wait_for_rest(server)
    killed = server.part("dts-manager")
    killed.kill()
    until(lambda: server.log.count("leads scheduler") == 2, within=30)
    with server.client() as client, server.store() as store:
        assert client.wait(client.submit("true"), 20).status == "SUCCESS"
        assert store.redis.zcard("registry:dts/task-manager/providers") == 1
        endpoints = [json.loads(info) for info in store.redis.hvals("registry:dts/metrics/providers:info")]
        assert sorted(info["role"] for info in endpoints) == ["api", "manager", "scheduler"]
