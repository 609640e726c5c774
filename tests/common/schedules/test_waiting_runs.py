"""A run with `onAgentLost: wait` holds up the next one while its agent is unreachable."""

from common.domain.attempt import Attempt
from common.domain.result import Reason
from common.features.task_hooks import STAGE_5_FIELDS
from common.store.assign import Assignment
from common.store.leases import Leases
from tests.common.schedules.conftest import ScheduleHarness


def test_a_run_is_replaced_only_when_it_has_certainly_ended(harness: ScheduleHarness) -> None:
    store, first = harness.store, "job.20270301T100000Z"
    harness.at("09:30")
    store.announce("scheduler s1", STAGE_5_FIELDS, 60)
    harness.put(overlap="replace", task={"content": "true", "onAgentLost": "wait", "timeout": "80m"})
    harness.all_due("10:00")
    assert Leases(harness.redis, store.keys).take("db1", "b", 30, {"grace": 5})
    store.assign([Assignment(first, "db1", "b")], "leader", harness.epoch)
    store.start([Attempt(first, 1)], "db1", "b")
    harness.redis.delete(store.keys.agent("db1"))

    for clock, status, fired in [("11:00", "RUNNING", ["10:00"]), ("11:21", "CANCELLED", ["10:00", "11:00"])]:
        harness.all_due(clock)
        ((_, after),) = store.requeue(store.in_flight_tasks("db1"), Reason.AGENT_LOST, "leader", harness.epoch)
        harness.now += 5
        harness.all_due()
        assert (after, harness.became()) == (status, {"fired": fired})
