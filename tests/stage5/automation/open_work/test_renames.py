"""`formerly`: a renamed job keeps its days, its pauses and its unfinished runs."""

from typing import Any
from unittest.mock import patch

import pytest

from common.domain.errors import AlreadyDone, InvalidJob, NeedsAdmin, Unavailable
from common.features.schedules.schedule import Schedule
from common.store.scripts import Scripts
from dts_tools.lab.until import until
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.store import JobStore, Writer
from stage5_ops.automation.open_work.updates import Updates
from stage5_ops.system.projects.operations import StoreProjects
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.open_work.changing import TASK, TODAY, Office, new_office, payout
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, TUESDAY, Nights

pytestmark = pytest.mark.long


@pytest.fixture
def office(monkeypatch: pytest.MonkeyPatch) -> Office:
    return new_office(monkeypatch)


def paid_and_failed(nights: Nights, **fields: Any) -> str:
    """Let the job pay do Monday and fail on Tuesday. Returns the failed run."""
    nights.nightly("pay", params=DAY, **fields)
    nights.finish(nights.fire("pay", MONDAY))
    return nights.fail("pay", TUESDAY)


def rename(nights: Nights, old: str = "pay", new: str = "payout", **fields: Any) -> None:
    nights.nightly(new, params=DAY, formerly=old, **fields)


def is_refused(nights: Nights, job_id: str, day: str) -> bool:
    try:
        nights.run(job_id, day=day)
    except AlreadyDone:
        return True
    return False


@pytest.mark.parametrize("once", [None, ["day"]])
@pytest.mark.parametrize("is_removed_first", [False, True])
def test_a_renamed_job_keeps_its_done_and_open_days(nights: Nights, once: Any, is_removed_first: bool) -> None:
    paid_and_failed(nights, once=once)
    if is_removed_first:
        nights.jobs.delete_job("pay", ANN)
        nights.undone()

    for title in ("Payout", "The same with another title"):
        rename(nights, once=once, title=title)
        assert nights.undone() == [f"payout {TUESDAY} failed"]
        assert is_refused(nights, "payout", MONDAY)

    assert nights.jobs.job("pay") is None
    assert nights.store.schedule_ids() == ["payout"]
    nights.finish(nights.run("payout", day=TUESDAY))
    assert nights.undone() == []


@pytest.mark.parametrize("is_moved_first", [False, True])
def test_an_unfinished_run_of_the_old_job_does_the_day_of_the_new_one(nights: Nights, is_moved_first: bool) -> None:
    nights.nightly("pay", params=DAY)
    run_id = nights.fire("pay", MONDAY)

    rename(nights)
    if is_moved_first:
        assert is_refused(nights, "payout", MONDAY)
    nights.finish(run_id)

    with pytest.raises(AlreadyDone, match="pay#1 has done"):
        nights.run("payout", day=MONDAY)


def test_the_retry_of_an_old_run_meets_the_records_of_the_newest_job(nights: Nights) -> None:
    tuesday = paid_and_failed(nights)
    wednesday = nights.fail("pay", "2026-06-03")
    rename(nights)
    rename(nights, "payout", "wages")
    nights.finish(nights.run("wages", day=TUESDAY))

    with pytest.raises(AlreadyDone, match="wages#1"):
        nights.service.retry([tuesday], ANN)
    nights.service.retry([wednesday], ANN)
    nights.finish(wednesday)

    assert nights.undone() == []


def test_formerly_can_be_added_after_the_new_job_has_run(nights: Nights) -> None:
    paid_and_failed(nights)
    nights.nightly("payout", params=DAY)
    nights.finish(nights.run("payout", day=TUESDAY))
    nights.fail("payout", MONDAY)

    rename(nights)

    assert nights.undone() == []
    assert is_refused(nights, "payout", MONDAY)
    assert is_refused(nights, "payout", TUESDAY)


def test_a_move_that_is_interrupted_is_finished_by_the_next_start(nights: Nights) -> None:
    paid_and_failed(nights)
    nights.miss("pay", "2024-06-01", "2026-05-31")
    before = [line.replace("pay", "payout") for line in nights.undone()]
    rename(nights)
    call = Scripts.call

    def die_after_it(scripts: Scripts, name: str, *args: Any) -> Any:
        answer = call(scripts, name, *args)
        if name == "take_over_work":
            raise Unavailable("the process has died")
        return answer

    for _ in range(2):
        with patch.object(Scripts, "call", die_after_it), pytest.raises(Unavailable):
            Updates(nights.store).update("payout")

    assert is_refused(nights, "payout", MONDAY)
    assert nights.undone() == before
    assert nights.redis.hlen("work:payout:records") == 732
    assert nights.redis.keys("work:pay:*") == []


def test_the_pauses_of_the_job_and_of_its_schedule_stay(nights: Nights) -> None:
    nights.nightly("pay", params=DAY)
    nights.pauses.pause_jobs(["pay"], "upgrade", "ann")
    nights.service.pause_schedule("pay", ANN)

    rename(nights)

    members = sorted((pause["jobs"], pause["schedules"]) for pause in nights.pauses.pauses()["pauses"])
    assert members == [([], ["payout"]), (["payout"], [])]
    assert (nights.service.schedule("payout") or {})["paused"] is True


def test_the_old_id_is_refused_until_the_job_is_renamed_back(nights: Nights) -> None:
    paid_and_failed(nights)
    rename(nights)

    with pytest.raises(InvalidJob, match="was renamed to payout"):
        nights.nightly("pay", params=DAY)
    with pytest.raises(InvalidJob, match="renamed to payout already"):
        rename(nights, "pay", "wages")
    rename(nights, "payout", "pay")

    assert nights.undone() == [f"pay {TUESDAY} failed"]
    assert is_refused(nights, "pay", MONDAY)
    assert not is_refused(nights, "pay", "2026-05-01")


def test_a_job_that_reuses_the_old_id_does_not_repeat_old_days(nights: Nights) -> None:
    paid_and_failed(nights)
    rename(nights)
    nights.nightly("payout", params=DAY)

    nights.nightly("pay", params=DAY)

    assert is_refused(nights, "pay", MONDAY)
    assert not is_refused(nights, "pay", "2026-06-03")


def test_a_plain_schedule_can_reuse_the_old_id(nights: Nights) -> None:
    paid_and_failed(nights)
    rename(nights)
    nights.undone()

    nights.service.put_schedule("pay", Schedule.of({"cron": "0 2 * * *", "task": TASK}), ANN)
    nights.fail("pay", "2026-06-03")

    assert nights.undone() == ["pay failed", f"payout {TUESDAY} failed"]


def test_only_an_admin_replaces_a_protected_job(nights: Nights) -> None:
    nights.put_job({"jobId": "pay", "task": TASK, "approval": True})
    new = {"jobId": "payout", "task": TASK, "formerly": "pay"}

    with pytest.raises(NeedsAdmin):
        nights.put_job(new, admin=False)
    nights.put_job(new)
    nights.put_job(new | {"title": "Payout"}, admin=False)


def test_a_job_of_another_project_is_not_replaced(nights: Nights) -> None:
    StoreProjects.on(nights.service).add_project("shop", {}, ANN)
    nights.nightly("pay", params=DAY)

    with pytest.raises(InvalidJob, match="only within its project"):
        rename(nights, new="shop-pay")


def test_a_job_that_others_name_is_renamed_only_together_with_them(nights: Nights) -> None:
    nights.nightly("pay", params=DAY)
    nights.follower("mail", "pay", {})

    with pytest.raises(InvalidJob, match="still used by mail"):
        rename(nights)


def test_a_rename_with_an_earlier_time_lists_the_day_that_it_loses(office: Office) -> None:
    office.put("pay", payout("0 23 * * *"))
    office.work_until(15)

    replaces, loses = office.put("payout", payout("0 1 * * *", formerly="pay"))

    assert replaces.startswith("formerly: payout replaces the job pay, which is removed")
    assert loses.startswith(f"the schedule payout will not run for {TODAY}")
    assert office.undone() == [f"payout {TODAY} schedule-changed"]


def test_a_rename_with_a_later_time_does_not_pay_the_day_twice(office: Office) -> None:
    office.put("pay", payout("0 2 * * *"))
    office.work_until(15)

    office.put("payout", payout("0 20 * * *", formerly="pay"))
    office.work_until(24 + 21)

    (run,) = (office.jobs.job("payout") or {})["runs"]
    assert run["taskId"] == "payout.20270116T200000Z"
    assert office.undone() == []


def test_the_days_of_a_workflow_count_while_its_step_still_names_the_old_job(nights: Nights) -> None:
    nights.put_job({"jobId": "pay", "task": TASK, "params": DAY})
    nights.nightly("night", workflow={"tasks": {"pay": {"job": "pay"}}})
    before = Updates(nights.store).rule("night")

    # The first change of an apply, after which its process dies.
    JobStore(nights.store).put("payout", Job.of({"task": TASK, "params": DAY, "formerly": "pay"}), Writer(ANN))

    assert Updates(nights.store).rule("night").step_days == before.step_days != ()


def test_the_renamed_schedule_skips_a_time_while_the_old_run_goes_on(nights: Nights) -> None:
    nights.nightly("pay")
    old_run = nights.fire("pay", MONDAY)

    nights.nightly("payout", formerly="pay", schedule={**NIGHTLY, "overlap": "skip"})
    nights.fire("payout", TUESDAY)

    assert nights.ready() == [old_run]
    assert nights.store.schedule_history("payout")[-1]["outcome"] == "skipped"


def test_a_run_of_the_renamed_job_waits_for_its_turn_behind_the_old_run(nights: Nights) -> None:
    nights.nightly("pay", params=DAY, oneAtATime=True)
    old_run = nights.run("pay", day=MONDAY)

    rename(nights, oneAtATime=True)
    new_run = nights.run("payout", day=TUESDAY)
    assert nights.ready() == [old_run]

    nights.finish(old_run)
    until(lambda: nights.ready() == [new_run])
