"""The command of a job starts again only as often as its `retries` allow, unless it never began."""

import pytest

from common.domain.result import Reason, failure, not_started_result
from common.domain.task import Task
from tests.stage5.agents.unreachable.waiting import WAYS, Outage, interrupt, violated

pytestmark = pytest.mark.long

NO_DISK = failure(Reason.AGENT_ERROR, "no space left")


def run(outage: Outage, field: str = "job", **spec: object) -> Task:
    (task,) = outage.run(on_agent_lost="requeue", **spec)
    mark(outage, task, field)
    return task


def mark(outage: Outage, task: Task, field: str = "job") -> None:
    """Make it the task of a job, or the child of one."""
    key = outage.keys.task(task.task_id)
    if field == "job":
        outage.redis.hset(key, mapping={"job": "payout", "jobRevision": "1", "jobParams": "{}", "jobStartedBy": "ann"})
    else:
        outage.redis.hset(key, "jobOrigin", '[[["payout",1,"",""]],""]')


def again(outage: Outage, task: Task) -> Task:
    outage.redis.zadd(outage.keys.delayed, {task.task_id: 0}, xx=True)
    outage.store.promote("leader")
    (started,) = outage.start([task.task_id], "db1", "b")
    return started


@pytest.mark.parametrize("field", ["job", "child"])
@pytest.mark.parametrize("way", WAYS)
def test_an_interrupted_command_fails(outage: Outage, way: str, field: str) -> None:
    task = run(outage, field)
    interrupt(outage, task, way)
    result = outage.task(task.task_id).result
    assert result
    assert (outage.status(task), "may have done a part of its work" in result.error) == ("FAILED", True)


@pytest.mark.parametrize("spec", [{"retries": 1}, {"max_lost": 2}])
def test_retries_or_the_field_allow_another_start(outage: Outage, spec: dict[str, int]) -> None:
    task = run(outage, **spec)
    interrupt(outage, task, "AGENT_STOPPED")
    interrupt(outage, again(outage, task), "no lease")
    assert (outage.status(task), outage.task(task.task_id).attempt, violated(outage)) == ("FAILED", 2, [])


def test_attempts_that_never_began_do_not_count(outage: Outage) -> None:
    task = run(outage, retries=1)
    for reason in (Reason.AGENT_STOPPED, Reason.FENCED):
        outage.end(task, not_started_result(reason, 60))
        task = again(outage, task)
    assert violated(outage) == []
    for _ in range(2):
        outage.end(task, NO_DISK)
        task = again(outage, task)
    assert "restarted" not in str(outage.redis.hget(outage.keys.task(task.task_id), "warnings"))
    interrupt(outage, task, "FENCED")
    assert outage.status(task) == "PENDING"
    interrupt(outage, again(outage, task), "no lease")
    assert outage.status(task) == "FAILED"


def test_a_task_that_no_machine_can_run_fails_in_the_end(outage: Outage) -> None:
    task = run(outage)
    for _ in range(2):
        outage.end(task, NO_DISK)
        task = again(outage, task)
    outage.end(task, NO_DISK)
    result = outage.task(task.task_id).result
    assert result
    assert (outage.status(task), result.error) == ("FAILED", NO_DISK.error)


def test_a_retry_forgets_the_attempts_that_never_began(outage: Outage) -> None:
    task = run(outage)
    outage.end(task, NO_DISK)
    interrupt(outage, again(outage, task), "FENCED")
    outage.store.retry([task.task_id], "ann")
    interrupt(outage, again(outage, task), "FENCED")
    assert outage.status(task) == "FAILED"


def test_the_checker_finds_a_repeat_unless_it_is_older_than_the_rule(outage: Outage) -> None:
    (task,) = outage.run(on_agent_lost="requeue")
    interrupt(outage, task, "no lease")
    mark(outage, task)
    assert violated(outage) == ["I10"]
    outage.redis.set(f"{outage.keys.namespace}jobs:migrated", "2999-01-01T00:00:00.000Z")
    assert violated(outage) == []
