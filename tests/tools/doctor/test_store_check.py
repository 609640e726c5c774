"""Details of the store checks: what counts as a problem, what is left alone, and limits."""

from collections.abc import Callable
from itertools import count

import pytest
from redis import Redis

from common.domain.status import Status
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from dts_tools.doctor import rules, tasks
from dts_tools.doctor.stalled_work import GRACE
from dts_tools.doctor.task_data import TaskData, TaskInspector
from tests.support.store_invariants import contradictions, difference, snapshot
from tests.support.task_driver import AGENT, BOOT, TaskDriver
from tests.tools.doctor.conftest import DoctorHarness

pytestmark = pytest.mark.long

Looking = Callable[[TaskInspector, list[str]], list[TaskData]]


def after_look(monkeypatch: pytest.MonkeyPatch, number: int, act: Callable[[], object]) -> None:
    """Run a function between two reads of the tasks."""
    look: Looking = TaskInspector.look
    looks = count(1)

    def looking(self: TaskInspector, task_ids: list[str]) -> list[TaskData]:
        facts = look(self, task_ids)
        if next(looks) == number:
            act()
        return facts

    monkeypatch.setattr(TaskInspector, "look", looking)


def test_a_difference_that_is_gone_at_the_second_read_is_no_problem(
    redis: Redis, harness: DoctorHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    ms = redis.zscore("queue:pending", "pending")
    redis.zrem("queue:pending", "pending")
    redis.delete("request:r 1")
    after_look(monkeypatch, 1, lambda: redis.zadd("queue:pending", {"pending": ms or 0}))
    assert list(harness.found()) == [("requests", "asked")]


def test_a_difference_in_only_one_read_is_no_problem(
    redis: Redis, harness: DoctorHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    redis.zrem("tasks:all", "pending")
    after_look(monkeypatch, 2, lambda: redis.expire("task:pending", 1000))
    assert list(harness.found()) == [("indexes", "pending")]


def test_a_task_deleted_during_the_check_is_no_problem(
    redis: Redis, harness: DoctorHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    names = [str(name) for name in redis.scan_iter(match="task:success*")]

    def purge() -> None:
        redis.delete(*names)
        redis.zrem("tasks:SUCCESS", "success")
        redis.zrem("tasks:all", "success")

    after_look(monkeypatch, 1, purge)
    assert harness.found() == {}


def test_a_task_that_changes_before_its_repair_is_left_alone(
    redis: Redis, driver: TaskDriver, harness: DoctorHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    redis.zrem("queue:pending", "pending")
    mend = TaskInspector.mend

    def late(self: TaskInspector, facts: list[TaskData]) -> list[str]:
        assert driver.store.cancel(["pending"], "tester")
        return mend(self, facts)

    monkeypatch.setattr(TaskInspector, "mend", late)
    assert harness.repaired() == {}
    assert contradictions(redis, harness.keys) == []


def test_an_index_entry_whose_task_appears_before_its_repair_is_left_alone(
    redis: Redis, driver: TaskDriver, harness: DoctorHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    redis.zadd("queue:pending", {"ghost": 1})
    mend = TaskInspector.mend

    def late(self: TaskInspector, facts: list[TaskData]) -> list[str]:
        driver.submit(task_id="ghost")
        return mend(self, facts)

    monkeypatch.setattr(TaskInspector, "mend", late)
    assert harness.repaired() == {}
    assert contradictions(redis, harness.keys) == []


def test_all_tasks_under_way_are_read_completely_regardless_of_the_sample(
    redis: Redis, harness: DoctorHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("dts_tools.doctor.store_check.SAMPLE", 0.1)
    for task_id in ("scheduled", "dispatched", "running", "success"):
        redis.hdel(f"task:{task_id}", "name")
    read = {subject for _, subject in harness.found(everything=False)}
    assert read == {"scheduled", "dispatched", "running"}


def test_a_status_changed_by_hand_does_not_start_a_task(redis: Redis, harness: DoctorHarness) -> None:
    redis.hset("task:running", "status", "PENDING")
    before = snapshot(redis)
    found = harness.found(repair=True)
    assert {rule for rule, _ in found} == {"histories", "indexes", "queues", "holdings"}
    assert found["queues", "running"] == f"PENDING, but in no queue; {tasks.DOUBTFUL}"
    assert difference(before, snapshot(redis)) == set()


def test_an_invalid_hash_is_not_queued(redis: Redis, harness: DoctorHarness) -> None:
    redis.hset("task:mine", mapping={"taskId": "mine", "status": "PENDING", "attempt": "0"})
    before = snapshot(redis)
    assert {rule for rule, _ in harness.found(repair=True)} == {"hashes", "indexes", "queues"}
    assert difference(before, snapshot(redis)) == set()


def test_a_lost_index_is_rebuilt_with_the_original_times(redis: Redis, harness: DoctorHarness) -> None:
    before = {status: redis.zrange(f"tasks:{status}", 0, -1, withscores=True) for status in [*Status, "all"]}
    redis.delete("tasks:all", *(f"tasks:{status}" for status in Status))
    assert len(harness.repaired()) == 10
    assert {key: redis.zrange(f"tasks:{key}", 0, -1, withscores=True) for key in before} == before


@pytest.mark.parametrize("status", [Status.SCHEDULED, Status.DISPATCHED, Status.RUNNING])
def test_a_running_task_without_a_lease_is_a_problem_after_a_grace_period(
    status: Status, driver: TaskDriver, harness: DoctorHarness
) -> None:
    driver.leases.release(AGENT, BOOT)
    found = harness.found(repair=True)
    assert found["leases", status.lower()] == f"agent 'agent-1' has no lease: {status}, attempt 1, boot 'boot-1'"
    assert found["agents", "agent:*"] == "no agent has a lease"
    assert harness.clock.waited == GRACE
    assert driver.task(status.lower()).status is status


def test_a_task_of_an_earlier_boot_is_found_although_the_agent_lives(
    driver: TaskDriver, harness: DoctorHarness
) -> None:
    driver.leases.release(AGENT, BOOT)
    driver.leases.take(AGENT, "boot-2", 60, {"slots": 1})
    assert "has a new boot, boot-2" in harness.found()["leases", "running"]


def test_tasks_that_an_agent_recovers_in_time_are_no_problem(driver: TaskDriver, harness: DoctorHarness) -> None:
    driver.leases.release(AGENT, BOOT)
    harness.clock.meanwhile = lambda: driver.leases.take(AGENT, BOOT, 60, {"slots": 4})
    assert list(harness.found()) == [("agents", "agent:*")]


def test_messages_that_are_settled_in_time_are_no_problem(redis: Redis, harness: DoctorHarness) -> None:
    redis.hset("queue:tasks:held:agent-2", "m", "{}")
    harness.clock.meanwhile = lambda: redis.delete("queue:tasks:held:agent-2")
    assert harness.found() == {}
    assert harness.clock.waited == GRACE


def test_messages_held_by_a_live_agent_are_no_problem(redis: Redis, harness: DoctorHarness) -> None:
    redis.hset(f"queue:tasks:held:{AGENT}", "m", "{}")
    assert harness.found() == {}


def test_without_the_indexes_it_reports_that_and_stops(redis: Redis, harness: DoctorHarness) -> None:
    redis.delete("tasks:FAILED")
    redis.set("tasks:FAILED", "somebody's")
    examination = harness.examine(repair=True)
    assert [group.rule for group in examination.tally.groups.values() if group.count] == [rules.KINDS]
    assert not examination.finished


def test_only_keys_in_its_namespace_are_checked(redis: Redis) -> None:
    keys = Keys("{s[1*}:")
    TaskDriver(TaskStore(redis, keys), Leases(redis, keys)).submit(task_id="t")
    redis.set("task:other", "somebody's")
    redis.set("{s[12}:task:other", "somebody's")
    redis.zrem(keys.pending, "t")
    assert DoctorHarness(redis, keys).found() == {("queues", "t"): "PENDING, but in no queue"}


def test_many_tasks_are_checked_in_parts_and_some_are_read_completely(
    redis: Redis, keys: Keys, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("dts_tools.doctor.store_check.SAMPLE", 50)
    harness = DoctorHarness(redis, keys)
    driver = TaskDriver(TaskStore(redis, harness.keys), Leases(redis, harness.keys))
    for number in range(3 * tasks.BATCH):
        driver.submit(task_id=f"t{number}")
    assert driver.store.claim(AGENT, BOOT, 5)
    examination = harness.examine(everything=False)
    assert examination.looked == 300
    assert 50 <= examination.read <= 55
    assert harness.examine(everything=True).read == 300
    assert any("300" in message for message in harness.told)


def test_with_many_findings_all_are_counted_and_repaired_but_only_some_are_listed(
    redis: Redis, harness: DoctorHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("dts_tools.doctor.rules.KEPT", 10)
    ghosts = {f"ghost-{number}": 1 for number in range(250)}
    redis.zadd("queue:pending", ghosts)
    group = harness.examine().tally.groups["ghosts"]
    assert (len(group.findings), group.count, group.repaired) == (10, 250, 0)
    group = harness.examine(repair=True).tally.groups["ghosts"]
    assert (len(group.findings), group.count, group.repaired) == (10, 250, 250)
    assert harness.found() == {}
