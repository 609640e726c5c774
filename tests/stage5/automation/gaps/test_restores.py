"""The old system may have done the work that is open or waiting in a backup."""

import pytest

from common.domain.errors import AlreadyDone
from common.domain.result import exit_result
from common.domain.status import Status
from stage5_ops.automation.open_work.operations import StoreOpenWork
from stage5_ops.automation.pauses.operations import StorePauses
from tests.stage5.automation.gaps.payouts import Payouts
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.jobs.random_runs.cluster import SERVER

pytestmark = pytest.mark.long


@pytest.fixture(params=[None, ["day", "region"]], ids=["default", "once"], autouse=True)
def job(payouts: Payouts, request: pytest.FixtureRequest) -> None:
    payouts.define(once=request.param)


def test_an_open_day_is_unknown_and_the_repair_in_the_backup_does_not_run_it(payouts: Payouts) -> None:
    payouts.schedule("eu")
    payouts.night(exit_code=1)
    payouts.start_repair()
    payouts.restore()
    payouts.let_repairs_work()
    assert (payouts.listed(), payouts.paid, payouts.plan()["runs"]) == (["eu 03-01 unknown"], [], [])

    payouts.start_repair("unknown")
    payouts.let_repairs_work()
    assert (payouts.listed(), payouts.paid) == ([], ["eu 03-01"])


def test_nothing_starts_that_waited_in_the_backup(payouts: Payouts) -> None:
    payouts.schedule("eu", overlap="queue")
    payouts.pass_hours(24)
    payouts.pass_hours(24)
    payouts.restore(hours_later=24)
    payouts.pass_hours(1)
    payouts.night()

    assert payouts.paid == ["eu 03-04"]
    assert payouts.listed() == ["eu 03-01 unknown", "eu 03-02 unknown", "eu 03-03 unknown"]


def test_a_run_that_was_at_work_goes_on_and_is_unknown_if_it_fails(payouts: Payouts) -> None:
    payouts.schedule("eu")
    payouts.pass_hours(24)
    attempt = payouts.backend.run(payouts.ready()[0], SERVER)
    payouts.restore()
    assert payouts.cell("03-01")["state"] == "running"
    payouts.backend.ends(attempt, exit_result(1))
    assert payouts.listed() == ["eu 03-01 unknown"]


def test_a_day_since_the_backup_is_refused_during_the_hold(payouts: Payouts) -> None:
    payouts.schedule("eu")
    payouts.hold(hours_later=24)
    with pytest.raises(AlreadyDone, match="after the backup"):
        payouts.jobs.run_job("pay", {"day": "2027-03-01"}, ANN)
    payouts.jobs.run_job("pay", {"day": "2027-02-01"}, ANN)
    payouts.resume()
    payouts.pay()
    assert (payouts.paid, payouts.listed()) == (["eu 02-01"], ["eu 03-01 unknown"])


def test_a_failed_manual_run_from_the_backup_is_not_retried(payouts: Payouts) -> None:
    payouts.jobs.run_job("pay", {}, ANN)
    (task_id,) = payouts.ready()
    payouts.pay(exit_code=1)
    payouts.restore()
    with pytest.raises(AlreadyDone, match="after the backup"):
        payouts.store.retry([task_id], ANN)


def test_a_later_step_from_the_backup_is_unknown_until_it_is_closed(payouts: Payouts) -> None:
    steps = {"first": {"content": "true"}, "pay": {"job": "pay", "params": {"day": "2027-02-01"}, "needs": ["first"]}}
    payouts.put_job({"jobId": "month", "workflow": {"tasks": steps}})
    run_id = payouts.run("month")
    payouts.restore()
    payouts.finish(f"{run_id}.first")

    assert (payouts.ready(), payouts.listed()) == ([], ["eu 02-01 unknown"])
    assert "dts job close pay" in payouts.error(f"{run_id}.pay")

    (work,) = payouts.open_work()
    StoreOpenWork.on(payouts.service).close_work("pay", [work["workId"]], "the old server has paid", ANN)
    payouts.store.retry([f"{run_id}.pay"], ANN)
    assert (payouts.ready(), payouts.task(f"{run_id}.pay").status) == ([], Status.SUCCESS)


def test_the_days_of_pauses_in_the_backup_are_unknown(payouts: Payouts) -> None:
    payouts.schedule("eu")
    payouts.schedule("us", paused=True)
    pauses = StorePauses.on(payouts.service)
    pauses.pause_jobs(["pay"], "upgrade", ANN)
    payouts.night()
    payouts.restore()
    pauses.resume_jobs(["pay"], "", ANN)
    assert sorted(payouts.listed()) == ["eu 03-01 unknown", "us 03-01 unknown"]
