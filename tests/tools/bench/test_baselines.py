"""Floors do the same work as dts, and report errors."""

import os
import subprocess
from collections.abc import Iterator

import pytest
from redis import Redis

from common.domain.status import Status
from common.store.tasks import TaskStore
from dts_tools.bench import cancellation
from dts_tools.bench.baselines import StoreBaseline
from dts_tools.bench.noop import noops
from dts_tools.bench.spawn_baseline import spawn_rate

pytestmark = pytest.mark.long


def test_the_bare_scripts_complete_every_task(redis: Redis) -> None:
    for drive in ("drain", "stream"):
        redis.flushdb()
        bare = StoreBaseline(redis, noops(450))
        if drive == "drain":
            bare.submit()
        assert getattr(bare, drive)() > 0
        counts = TaskStore(redis, bare.keys).counts()
        assert {status for status, count in counts.items() if count} == {Status.SUCCESS}
        assert counts[Status.SUCCESS] == 450


def test_a_single_task_is_submitted_claimed_and_reported(redis: Redis) -> None:
    bare = StoreBaseline(redis, noops(2))
    bare.one(1)
    (task,) = TaskStore(redis, bare.keys).page().tasks
    assert (task.status, task.attempt) == (Status.SUCCESS, 1)


def test_two_floors_on_one_server_use_separate_namespaces(redis: Redis) -> None:
    first, second = StoreBaseline(redis, noops(3)), StoreBaseline(redis, noops(3))
    first.submit()
    second.submit()
    second.drain()
    assert TaskStore(redis, first.keys).counts()[Status.PENDING] == 3


def test_programs_are_started_by_separate_loops() -> None:
    assert spawn_rate(["true"], 3) > 0


def test_a_loop_that_can_not_start_programs_is_reported() -> None:
    with pytest.raises(RuntimeError, match="instead of 'done'"):
        spawn_rate(["/no/such/program"], 2)


@pytest.fixture
def sleeper() -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(["sleep", "600"]) as process:
        yield process
        process.kill()


def test_a_surviving_process_is_never_measured_as_ended(
    sleeper: subprocess.Popen[bytes], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cancellation, "WITHIN", 0.05)
    with pytest.raises(RuntimeError, match="1 of 1 processes of a task survived"):
        cancellation.until_gone([sleeper.pid], lambda: None)


def test_the_measured_time_ends_with_the_last_process(sleeper: subprocess.Popen[bytes]) -> None:
    assert cancellation.until_gone([sleeper.pid], lambda: os.kill(sleeper.pid, 9)) > 0
