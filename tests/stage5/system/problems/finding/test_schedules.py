"""Schedules whose runs wait, hang or are replaced."""

import re
from typing import Any

import pytest

from common.domain.result import Result
from common.domain.status import Status
from common.domain.tracing import acting_as
from common.store.assign import Assignment
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.system.problems.finding.survey import DAY
from tests.stage2.conftest import EPOCH
from tests.stage5.access.secrets.conftest import add_keyring
from tests.stage5.system.problems.finding.conftest import Watched

pytestmark = pytest.mark.long

PLAIN: dict[str, Any] = {"content": "true"}
LIMITED = PLAIN | {"limits": {"db": 1}}


def ready_ids(system: Watched) -> list[str]:
    return [task.task_id for task in system.store.ready_tasks()]


def skip_a_time(system: Watched, **fields: Any) -> None:
    system.add_schedule("sync", **fields)
    system.fire("sync")
    system.fire("sync")


def test_a_run_behind_a_backlog_that_drains_is_no_problem(system: Watched) -> None:
    backlog = system.submit(3)
    skip_a_time(system, task=PLAIN)
    for task_id in backlog:
        system.end(*system.start([task_id], "db1", "b"), Result(Status.SUCCESS))
        assert system.problems() == []


def test_a_run_that_waits_for_an_approval_is_no_problem(system: Watched) -> None:
    add_keyring(system.store, None)
    job = Job.of({"task": PLAIN, "approval": {"role": "operator", "within": "3d"}})
    with acting_as(admin=True):
        StoreJobs.on(system.service).put_job("ship", job, "admin", admin=True)
    skip_a_time(system, job="ship")
    system.ahead = 2 * DAY
    assert (system.store.counts()[Status.PENDING], system.problems()) == (1, [])


@pytest.mark.parametrize("overlap", ["skip", "replace"])
def test_a_schedule_is_stuck_while_its_run_waits_long_for_its_turn(system: Watched, overlap: str) -> None:
    add_keyring(system.store, None)
    jobs, steps = StoreJobs.on(system.service), {"a": PLAIN, "b": {"forEach": [1], **PLAIN}}
    with acting_as(admin=True):
        jobs.put_job("ship", Job.of({"workflow": {"tasks": {"a": PLAIN}}, "oneAtATime": True}), "admin", admin=True)
        jobs.run_job("ship", {}, "admin")
        jobs.put_job("ship", Job.of({"workflow": {"tasks": steps}, "oneAtATime": True}), "admin", admin=True)
    skip_a_time(system, job="ship", overlap=overlap)
    (first,) = system.start(ready_ids(system), "db1", "b")
    if overlap == "skip":
        assert (ready_ids(system), system.problems()) == ([], [])
        system.ahead = 1800
    assert "`dts cancel ship#1`" in system.only("schedule-stuck:sync").advice
    system.end(first, Result(Status.SUCCESS))
    system.store.promote("leader")
    assert [task_id[:4] for task_id in ready_ids(system)] == ["sync"]
    assert "schedule-stuck:sync" not in system.problems()


@pytest.mark.parametrize("case", ["task", "later step", "replaced"])
def test_a_run_behind_a_limit_is_a_problem_only_while_its_holder_hangs(system: Watched, case: str) -> None:
    system.machine("nas")
    (holder,) = system.run(name="vacuum", limits={"db": 1})
    if case == "later step":
        skip_a_time(system, workflow={"tasks": {"a": PLAIN, "b": LIMITED | {"needs": ["a"]}}})
        system.end(*system.start(ready_ids(system), "db1", "b"), Result(Status.SUCCESS))
        system.store.promote("leader")
    else:
        skip_a_time(system, task=LIMITED, overlap="replace" if case == "replaced" else "skip")
    assert system.problems() == []
    system.ahead = 600
    problem = system.only("schedule-stuck:sync")
    assert "the limit db, which is held by 1 run of vacuum, the oldest for 10 minutes" in problem.summary
    assert f"`dts cancel {holder.task_id}`" in problem.advice
    system.store.assign([Assignment(task_id, "db1", "b", 4) for task_id in ready_ids(system)], "leader", EPOCH)
    assert (ready_ids(system), system.problems()) == ([], [problem.id])
    system.end(holder, Result(Status.CANCELLED))
    assert system.problems() == []


def test_a_limit_whose_queue_moves_through_one_place_is_no_problem(system: Watched) -> None:
    system.machine("nas")
    old, _ = system.run(2, limits={"db": 2})
    system.redis.hset(system.keys.task(old.task_id), "startedAt", "2001-01-01T00:00:00.000Z")
    skip_a_time(system, task=PLAIN | {"limits": {"db": 2}})
    assert system.problems() == []


@pytest.mark.parametrize("run", [{"task": PLAIN}, {"workflow": {"tasks": {"a": PLAIN}}}], ids=["task", "workflow"])
def test_three_replaced_runs_in_a_row_are_a_problem_until_one_ends(system: Watched, run: dict[str, Any]) -> None:
    system.add_schedule("sync", overlap="replace", **run)
    # Runs that are replaced before their start don't count.
    for _ in range(5):
        system.fire("sync")
    for _ in range(3):
        (task,) = system.start(ready_ids(system), "db1", "b")
        assert system.problems() == []
        system.fire("sync")
        system.end(task, Result(Status.CANCELLED))
        system.fire("sync")
    assert re.search("3 runs .* were replaced", system.only("schedule-stuck:sync").summary)
    system.end(*system.start(ready_ids(system), "db1", "b"), Result(Status.SUCCESS))
    assert system.problems() == []
    system.fire("sync")
    assert system.problems() == []
