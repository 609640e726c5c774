"""Files stay with their task while it leaves Redis, and are deleted with it."""

from dataclasses import replace

import pytest

from dts_tools.lab.until import until
from stage5_ops.history.archive.moving.mover import Mover, Timing
from stage5_ops.history.archive.opening import Archive
from tests.stage5.history.artifacts.conftest import MakeSystem, System, files
from tests.stage5.history.artifacts.test_transfers import LARGE

pytestmark = pytest.mark.long

STUB = Timing(output=-10, retention=-10)
GONE = replace(STUB, stubs=-10)


def settle(system: System, timing: Timing) -> None:
    assert system.archive
    Mover(system.store, system.archive, "m1", timing).settle()


def test_files_are_read_at_each_step_and_deleted_with_their_task(make_system: MakeSystem, archive: Archive) -> None:
    system = make_system(archive)
    machine, client = system.machine(), system.serve()
    settle(system, STUB)
    machine.ran("a", files(large=LARGE))
    settle(system, STUB)
    assert not system.redis.hexists("task:a", "stub"), "it stays while its files are on their way"
    machine.upload()
    settle(system, STUB)
    assert system.redis.hexists("task:a", "stub")
    assert b"".join(client.read_artifact("a", "large")) == LARGE
    settle(system, GONE)
    assert not system.redis.exists("task:a")
    assert b"".join(client.read_artifact("a", "large")) == LARGE
    until(lambda: settle(system, replace(GONE, archive=0.001)) or not list(archive.objects.list("tasks/")))  # type: ignore[func-returns-value]


def test_files_of_an_agent_that_comes_back_late_reach_the_archived_task(system: System) -> None:
    machine = system.machine()
    settle(system, STUB)
    machine.ran("a", files(a=b"1"))
    system.redis.hset("task:a", "artifactsAt", 1)
    settle(system, STUB)
    assert system.redis.hexists("task:a", "stub")
    machine.upload()
    settle(system, GONE)
    assert (system.redis.exists("task:a"), system.listed("a")["state"]) == (0, "complete")


def test_a_new_task_with_the_same_id_has_none_of_the_old_files(system: System) -> None:
    machine = system.machine()
    settle(system, GONE)
    machine.ran("a", files(old=b"1"))
    machine.upload()
    settle(system, GONE)
    machine.ran("a", files(new=b"2"))
    machine.upload()
    assert [one["path"] for one in system.listed("a")["files"]] == ["new"]
