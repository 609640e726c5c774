"""A schedule is paused alone, in the same way as a job."""

import pytest
from redis import Redis

from common.domain.errors import InvalidSchedule
from common.domain.status import Answer
from common.features.schedules.schedule import Schedule
from stage5_ops.automation.pauses.operations import StorePauses
from tests.stage5.automation.ledger.examples.lab import PAY, US, Lab, daily
from tests.stage5.automation.open_work.nights import NIGHTLY
from tests.stage5.automation.pauses.maintenance import FAR, OPS, Maintenance

pytestmark = pytest.mark.long


@pytest.fixture
def lab(redis: Redis) -> Lab:
    lab = Lab(redis)
    lab.put(PAY)
    lab.schedule("us", US)
    return lab


def paused_alone(lab: Lab) -> list[tuple[list[str], str]]:
    pauses = StorePauses.on(lab.system.cluster.service).pauses()["pauses"]
    return [(pause["schedules"], pause["reason"]) for pause in pauses]


def test_the_schedule_inside_a_job_is_paused_alone_and_ends_its_pause_by_itself(lab: Lab) -> None:
    service = lab.system.cluster.service
    paused = service.pause_schedule("pay", OPS, "2027-03-03T12:00:00Z", "bank holiday").document
    assert paused
    assert (paused["paused"], paused["next"][0]["utc"]) == ("2027-03-03T12:00:00.000Z", "2027-03-04T02:00:00Z")
    assert paused_alone(lab) == [(["pay"], "bank holiday")]

    lab.until("03-04T12")
    assert lab.did("pay") == ["03-01 us", "03-02 us", "03-03", "03-03 us"]
    assert lab.open() == {"03-01": "schedule-paused", "03-02": "schedule-paused"}
    assert {(work["pausedBy"], work["pauseReason"]) for work in lab.system.open_work()} == {(OPS, "bank holiday")}
    assert paused_alone(lab) == []
    assert (service.schedule("pay") or {})["paused"] is False


def test_a_resume_offers_only_the_days_of_its_own_schedule(lab: Lab) -> None:
    service = lab.system.cluster.service
    service.pause_schedule("pay", OPS)
    service.pause_schedule("us", OPS)
    lab.until("03-02T12")

    resumed = service.resume_schedule("us", OPS).document or {}
    lab.repair(*resumed["leftOutWork"])
    assert lab.did("pay") == ["03-01 us"]
    assert lab.open() == {"03-01": "schedule-paused"}


def test_the_pause_survives_a_change_and_a_rename(redis: Redis) -> None:
    lab = Lab(redis)
    lab.put(PAY)
    lab.system.cluster.service.pause_schedule("pay", OPS, reason="bank holiday")
    lab.put(PAY | {"schedule": daily(3, paused=False)})
    lab.until("03-02T12")
    lab.put(PAY | {"jobId": "payout", "formerly": "pay"})
    lab.until("03-03T12")

    assert paused_alone(lab) == [(["payout"], "bank holiday")]
    assert lab.open("payout") == {"03-01": "schedule-paused", "03-02": "schedule-paused"}
    lab.system.resume_schedule("payout")
    lab.until("03-04T12")
    assert lab.did("pay") == ["03-03"]


def test_the_same_reason_changes_the_end_and_another_one_adds_a_pause(ops: Maintenance) -> None:
    ops.nightly("pay")
    assert ops.service.pause_schedule("pay", OPS, reason="retired").answer is Answer.OK
    assert ops.service.pause_schedule("pay", OPS, reason="retired").answer is Answer.SAME
    ops.service.pause_schedule("pay", OPS, reason="upgrade")
    ops.service.pause_schedule("pay", OPS, FAR, "upgrade")
    pauses = {pause["reason"]: pause for pause in ops.pauses.pauses()["pauses"]}
    assert {reason: pause["endsAt"] for reason, pause in pauses.items()} == {
        "retired": None,
        "upgrade": "2099-01-01T00:00:00.000Z",
    }

    with pytest.raises(InvalidSchedule, match="several pauses"):
        ops.service.resume_schedule("pay", OPS)
    assert ops.resume(pause_id=pauses["retired"]["pauseId"])["warnings"]
    assert (ops.service.schedule("pay") or {})["paused"] == pauses["upgrade"]["endsAt"]


def test_a_resume_also_ends_the_pause_in_the_definition_but_not_that_of_the_job(ops: Maintenance) -> None:
    ops.nightly("pay", schedule={**NIGHTLY, "paused": True})
    ops.service.pause_schedule("pay", OPS, reason="bank holiday")
    ops.pause("pay")

    resumed = ops.service.resume_schedule("pay", OPS).document or {}
    assert resumed["paused"] is False
    assert "still paused by ops: database upgrade" in resumed["warnings"][0]
    assert ops.listed() == [["pay"]]


def test_a_removed_schedule_takes_its_pause_along(ops: Maintenance) -> None:
    ops.nightly("pay")
    ops.service.put_schedule("sweep", Schedule.of({**NIGHTLY, "task": {"content": "./sweep"}}), OPS)
    ops.service.pause_schedule("pay", OPS)
    ops.service.pause_schedule("sweep", OPS)

    ops.service.delete_schedule("sweep", OPS)
    ops.put_job({"jobId": "pay", "task": {"content": "./pay"}})
    assert ops.pauses.pauses() == {"pauses": [], "pausedSchedules": []}
    assert not ops.redis.keys("pause*")
