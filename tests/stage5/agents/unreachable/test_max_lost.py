"""`maxLost` counts every way in which a running attempt can be interrupted."""

import pytest

from common.domain.result import success
from common.features.stage5.fields import WAIT
from common.features.upgrades.agents import fields_lacking
from common.features.upgrades.versions import FIELDS, MAX_LOST
from common.store.assign import Assignment
from tests.stage2.conftest import EPOCH
from tests.stage5.agents.unreachable.waiting import WAYS, Outage, interrupt, violated

pytestmark = pytest.mark.long


@pytest.mark.parametrize("way", WAYS)
def test_only_a_retry_starts_it_again(outage: Outage, way: str) -> None:
    (task,) = outage.run(on_agent_lost="requeue", max_lost=1, retries=3)
    interrupt(outage, task, way)
    result = outage.task(task.task_id).result
    assert result
    assert (outage.status(task), "maxLost is 1" in result.error) == ("FAILED", True)
    outage.store.retry([task.task_id], "ann")
    assert (outage.status(task), violated(outage)) == ("PENDING", [])


@pytest.mark.parametrize("way", WAYS)
def test_the_checker_finds_a_store_that_ignores_it(outage: Outage, way: str) -> None:
    (task,) = outage.run(on_agent_lost="requeue")
    interrupt(outage, task, way)
    outage.redis.hset(outage.keys.task(task.task_id), "maxLost", 1)
    assert violated(outage) == ["I10"]


def test_it_may_be_larger_than_the_setting(outage: Outage) -> None:
    (task,) = outage.run(on_agent_lost="requeue", max_lost=5)
    for way in ("FENCED", "AGENT_STOPPED", "AGENT_LOST", "not in its heartbeat"):
        interrupt(outage, task, way)
        (task,) = outage.start([task.task_id], "db1", "b")
    interrupt(outage, task, "no lease")
    assert (outage.status(task), violated(outage)) == ("FAILED", [])


def test_an_attempt_that_was_not_granted_does_not_count(outage: Outage) -> None:
    (task_id,) = outage.submit(max_lost=1)
    outage.store.assign([Assignment(task_id, "db1", "b")], "leader", EPOCH)
    interrupt(outage, outage.task(task_id), "no lease")
    assert outage.task(task_id).status == "PENDING"


def test_with_wait_it_outlasts_an_outage(outage: Outage) -> None:
    (task,) = outage.run(max_lost=1)
    interrupt(outage, task, "no lease")
    outage.end(task, success())
    assert outage.status(task) == "SUCCESS"


def test_only_agents_of_stage_5_get_it_but_also_older_ones() -> None:
    assert MAX_LOST in fields_lacking({"fields": ",".join(FIELDS)})
    assert MAX_LOST not in fields_lacking({"fields": WAIT})
