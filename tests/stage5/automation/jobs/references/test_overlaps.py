"""The runs of a scheduled job wait for each other if they have the same parameters, whoever starts them."""

from typing import Any

import pytest

from common.domain.errors import AlreadyDone
from tests.stage5.automation.jobs.references.conftest import System

pytestmark = pytest.mark.long

HOURLY = {"cron": "0 * * * *"}
FIRST, SECOND, THIRD = (f"backup.20270301T0{hour}0000Z" for hour in (1, 2, 3))
REGION = {"region": {"default": "eu"}}
both_kinds = pytest.mark.parametrize("kind", ["task", "workflow"])


def work(kind: str) -> dict[str, Any]:
    return {kind: {"content": "true"} if kind == "task" else {"tasks": {"a": {"content": "true"}}}}


def put(system: System, kind: str = "task", **fields: Any) -> None:
    system.put_job("backup", **work(kind) | {"schedule": HOURLY, "params": REGION} | fields)


def by_hand(system: System, **params: str) -> str:
    started = system.jobs.run_job("backup", params, "ann")
    return str(started.get("taskId") or started["workflowId"])


def ready(system: System) -> set[str]:
    """Return the runs that an agent could get now."""
    redis, keys = system.store.redis, system.store.keys
    for task_id in redis.zrange(keys.delayed, 0, -1):
        redis.zadd(keys.delayed, {str(task_id): 0})
    while system.store.promote("leader"):
        pass
    return {str(task_id).removesuffix(".a") for task_id in redis.zrange(keys.pending, 0, -1)}


def cancel(system: System, run: str) -> None:
    system.service.cancel([run, f"{run}.a"], "ann")


def retry(system: System, run: str) -> None:
    system.service.retry([run, f"{run}.a"], "ann")


@both_kinds
def test_a_manual_run_and_the_next_scheduled_run_wait_for_each_other(system: System, kind: str) -> None:
    put(system, kind)
    system.leader.all_due("01:00")
    manual = by_hand(system)
    assert ready(system) == {FIRST}
    assert "waits for the run backup#1" in system.store.waiting(manual if kind == "task" else f"{manual}.a")
    cancel(system, FIRST)
    system.leader.all_due("02:00")
    assert ready(system) == {manual}
    cancel(system, manual)
    assert ready(system) == {SECOND}
    cancel(system, SECOND)
    assert not system.store.redis.keys("*:line*")


@both_kinds
def test_other_regions_and_days_do_not_wait(system: System, kind: str) -> None:
    put(system, kind, params=REGION | {"day": {"type": "date", "default": "today"}})
    system.leader.all_due("01:00")
    others = {by_hand(system, region="us", day="2027-03-01"), by_hand(system, day="2027-02-01")}
    with pytest.raises(AlreadyDone):
        by_hand(system, day="2027-03-01", region="eu")
    assert ready(system) == {FIRST, *others}


@both_kinds
def test_a_retry_waits_for_the_scheduled_run(system: System, kind: str) -> None:
    put(system, kind)
    run = by_hand(system)
    cancel(system, run)
    system.leader.all_due("01:00")
    retry(system, run)
    assert ready(system) == {FIRST}
    cancel(system, FIRST)
    assert ready(system) == {run}


@pytest.mark.parametrize(
    "fields", [{"schedule": None}, {"schedule": HOURLY | {"overlap": "allow"}}, {"oneAtATime": False}]
)
def test_runs_overlap_without_a_schedule_or_if_that_is_allowed(system: System, fields: dict[str, Any]) -> None:
    put(system)
    put(system, **fields)
    runs = {by_hand(system), by_hand(system)}
    assert ready(system) == runs


@both_kinds
def test_a_separate_schedule_counts_while_it_exists_also_for_an_earlier_run(system: System, kind: str) -> None:
    put(system, kind, schedule=None)
    earlier = by_hand(system)
    system.put_schedule(job="backup", params={}, overlap="queue")
    system.leader.all_due("01:00")
    by_hand(system)
    assert ready(system) == {earlier}
    system.store.delete_schedules(["sales"], "ann")
    later = by_hand(system)
    assert ready(system) == {earlier, later}


def test_the_runs_of_a_second_schedule_that_allows_overlap_do_not_wait(system: System) -> None:
    put(system)
    system.put_schedule(job="backup", params={}, overlap="allow")
    system.leader.all_due("01:00")
    assert ready(system) == {FIRST, "sales.20270301T010000Z"}


def test_a_new_parameter_with_a_default_keeps_the_runs_apart(system: System) -> None:
    put(system)
    first = by_hand(system)
    put(system, params={"level": {"default": "full"}} | REGION)
    by_hand(system)
    assert ready(system) == {first}


@both_kinds
def test_a_schedule_without_a_job_takes_turns_with_a_retry(system: System, kind: str) -> None:
    system.put_schedule("backup", **work(kind), overlap="skip")
    system.leader.all_due("01:00")
    cancel(system, FIRST)
    system.leader.all_due("02:00")
    retry(system, FIRST)
    assert ready(system) == {SECOND}
    cancel(system, SECOND)
    assert ready(system) == {FIRST}
    system.leader.all_due("03:00")
    assert ready(system) == {FIRST}
    cancel(system, FIRST)
    assert ready(system) == {THIRD}
    cancel(system, THIRD)
    assert not system.store.redis.keys("*:line*")
