"""No day is done twice, unless somebody insists or the job is made for it."""

import pytest

from common.domain.errors import AlreadyDone
from common.features.stage5.jobs.once import obstacle_of
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.ledger.examples.lab import (
    MAIL,
    ONCE,
    OTHER_PARAMS,
    PAY,
    PAY_TODAY,
    TODAY,
    US,
    YESTERDAY,
    Lab,
    daily,
    job,
    steps,
)
from tests.stage5.automation.ledger.setups import Document

pytestmark = pytest.mark.long


def test_a_day_done_by_hand_is_not_run_by_the_schedule(lab: Lab) -> None:
    lab.put(PAY)
    lab.until("03-02T01")
    lab.hand("pay")
    lab.until("03-02T03", broken="pay")
    assert lab.did("pay") == ["03-01"]
    assert lab.open() == {}


def test_every_way_to_start_meets_the_gate_also_without_once(lab: Lab) -> None:
    lab.put(PAY)
    lab.until("03-02T03", broken="pay")
    assert lab.start("pay") == "started"
    assert lab.start("pay") == "running"
    lab.work()

    assert lab.start("pay") == "done"
    assert lab.system.retry("pay.20270302T020000Z") == "done"
    assert lab.hand("pay", again=True) == "started"
    assert lab.did("pay") == ["03-01", "03-01"]


def test_a_backfill_skips_a_day_that_was_done_by_hand(lab: Lab) -> None:
    lab.put(PAY)
    lab.hand("pay", "02-26")
    lab.backfill("pay", "02-26T00", "02-28T12")
    lab.work()
    assert lab.did("pay") == ["02-26", "02-25", "02-27"]


@pytest.mark.parametrize("later", [daily(20), daily(9, "America/New_York")], ids=["time", "zone"])
@pytest.mark.parametrize("pay", [PAY, PAY_TODAY], ids=["yesterday", "today"])
def test_a_later_time_or_zone_repeats_nothing(lab: Lab, pay: Document, later: Document) -> None:
    lab.put(pay)
    lab.until("03-02T12")
    lab.put(pay | {"schedule": later})
    lab.until("03-02T23")
    assert len(lab.log) == 1


def test_a_time_that_starts_late_after_its_schedule_was_moved_is_not_repeated(lab: Lab) -> None:
    lab.put(PAY | {"schedule": daily(2, overlap="queue")})
    lab.jump("03-02T02")
    hung = lab.begin()
    lab.until("03-03T03")
    lab.put(PAY | {"schedule": daily(20, overlap="queue")})
    lab.system.succeed(*hung)
    lab.until("03-03T21")
    assert lab.did("pay") == ["03-02"]


def test_a_refusal_and_a_skipped_time_name_the_run_and_say_how_to_insist(lab: Lab) -> None:
    lab.put(PAY)
    lab.until("03-02T01")
    lab.hand("pay")
    lab.until("03-02T03")

    with pytest.raises(AlreadyDone, match="pay#1 has done this work") as refusal:
        lab.system.cluster.jobs.run_job("pay", {"day": "2027-03-01"}, ANN)

    assert obstacle_of(refusal.value).run == "task:hand1"
    schedule = str(lab.system.cluster.service.schedule("pay"))
    assert "pay#1 has done this work" in schedule
    assert "--again" in schedule


def test_a_half_done_workflow_with_once_is_retried_instead_of_run_anew(lab: Lab) -> None:
    workflow = steps(pay={}, mail={"needs": ["pay"]})
    lab.put(job("settle", params=YESTERDAY, once=["day"], schedule=daily(2), workflow=workflow))
    lab.until("03-02T03", broken="mail")
    assert lab.start("settle") == "partial"
    lab.repair()
    assert lab.log == ["pay 03-01", "mail 03-01"]


@pytest.mark.parametrize("end", ["lost agent", "time limit"])
def test_with_once_a_run_that_was_ended_from_outside_may_have_paid(lab: Lab, end: str) -> None:
    lab.put(PAY | ONCE)
    lab.jump("03-02T02")
    task_id, attempt = lab.begin()
    if end == "lost agent":
        lab.system.lose_agent(task_id)
    else:
        lab.system.stop(task_id, attempt, "TIMEOUT")

    assert lab.start("pay") == "unknown"
    lab.backfill("pay", "03-02T00", "03-02T02")
    lab.repair()
    assert lab.did("pay") == []
    assert lab.open() == {"03-01": "unknown"}
    lab.repair("unknown")
    assert lab.did("pay") == ["03-01"]


def test_without_once_a_lost_agent_is_a_failure_that_nothing_repeats_by_itself(lab: Lab) -> None:
    lab.put(PAY)
    lab.jump("03-02T02")
    lab.system.lose_agent(lab.begin()[0])
    lab.until("03-03T03")
    assert lab.did("pay") == ["03-02"]
    assert lab.open() == {"03-01": "failed"}


def test_a_day_that_was_repaired_after_the_backup_is_not_paid_again(lab: Lab) -> None:
    lab.put(PAY)
    lab.until("03-02T03", broken="pay")
    lab.system.back_up()
    lab.repair()
    lab.system.restore()

    lab.repair()

    assert lab.did("pay") == ["03-01"]
    assert lab.open() == {"03-01": "unknown"}


def test_a_restore_doubts_the_days_since_the_backup_and_their_followers(lab: Lab) -> None:
    lab.put(PAY | ONCE, MAIL | {"once": ["day"]})
    lab.until("03-02T12", broken="pay")
    lab.system.back_up()
    lab.jump("03-03T12")
    lab.system.restore()
    assert lab.open() == lab.open("mail") == {"03-01": "unknown", "03-02": "unknown"}

    assert lab.close("pay", "03-02")
    lab.system.repair(["pay"], ["unknown"])
    lab.work()

    assert lab.log == ["pay 03-01"]
    assert lab.open("mail") == {"03-01": "unknown", "03-02": "unknown"}


def test_a_day_that_was_done_with_other_values_needs_a_choice(lab: Lab) -> None:
    lab.put(PAY)
    lab.until("03-02T03", broken="pay")
    lab.hand("pay", batch=50)
    lab.repair()
    assert lab.did("pay") == ["03-01"]
    assert lab.open() == {"03-01": "unknown"}


@pytest.mark.parametrize(
    "change",
    [
        {"params": YESTERDAY | OTHER_PARAMS | {"batch": {"type": "integer", "default": 9}}},
        {"schedule": daily(2, params={"batch": 9})},
    ],
    ids=["default", "schedule"],
)
def test_a_changed_value_does_not_make_old_days_missing(lab: Lab, change: Document) -> None:
    lab.put(PAY)
    lab.hand("pay", "02-26")
    lab.put(PAY | change)
    lab.backfill("pay", "02-27T00", "02-27T12")
    lab.work()
    assert lab.did("pay") == ["02-26"]


@pytest.mark.parametrize(("old", "new", "reason"), [(23, 1, "schedule-changed"), (2, 20, "unknown")])
def test_a_value_and_the_time_change_together(lab: Lab, old: int, new: int, reason: str) -> None:
    lab.put(PAY_TODAY | {"schedule": daily(old)})
    lab.until("03-02T15")
    lab.put(PAY_TODAY | {"schedule": daily(new, params={"batch": 9})})
    lab.until("03-02T23")
    assert len(lab.log) == 1
    assert lab.open() == {"03-02": reason}


def test_a_second_region_keeps_the_days_of_the_first(lab: Lab) -> None:
    lab.put(PAY)
    lab.until("03-02T12")
    lab.schedule("pay-us", US)
    assert lab.hand("pay", "03-01") == "done"
    assert lab.hand("pay", "03-01", region="us") == "started"


def test_a_report_that_nothing_starts_may_be_repeated(lab: Lab) -> None:
    lab.put(job("report", params=TODAY))
    assert lab.hand("report") == lab.hand("report") == "started"


@pytest.mark.parametrize(("once", "runs"), [({}, 2), (ONCE, 1)], ids=["without once", "with once"])
def test_a_trial_at_noon_silences_the_evening_only_with_once(lab: Lab, once: Document, runs: int) -> None:
    lab.put(PAY_TODAY | {"schedule": daily(20)} | once)
    lab.hand("pay")
    lab.until("03-01T23")
    assert len(lab.log) == runs
    assert lab.hand("pay") == "done"


def test_a_trial_that_hangs_does_not_open_the_day_that_its_schedule_has_done(lab: Lab) -> None:
    lab.put(PAY | {"schedule": daily(2, overlap="allow")})
    lab.start("pay", "03-01")
    lab.begin()
    lab.jump("03-02T02")
    (scheduled,) = lab.system.let_services_work(with_owed_scan=False)
    lab.end(scheduled)
    assert lab.open() == {}


def test_a_trial_counts_once_the_job_has_once(lab: Lab) -> None:
    lab.put(PAY)
    lab.hand("pay", "03-01")
    lab.put(PAY | ONCE)
    lab.until("03-02T03")
    assert lab.did("pay") == ["03-01"]


def test_the_steps_of_a_trial_and_of_a_repeat_run_again(lab: Lab) -> None:
    lab.put(PAY_TODAY, job("night", schedule=daily(20), workflow=steps(wages={"job": "pay"})))
    lab.hand("night")
    lab.until("03-01T20")
    lab.hand("night", again=True)
    assert lab.did("pay") == ["03-01"] * 3


def test_a_retried_step_asks_the_gate_first(lab: Lab) -> None:
    pay = job("pay", params=YESTERDAY | OTHER_PARAMS) | ONCE
    lab.put(pay, job("night", schedule=daily(2), workflow=steps(wages={"job": "pay"})))
    lab.until("03-02T03", broken="pay")
    lab.hand("pay", batch=9)
    lab.repair()
    assert lab.did("pay") == ["03-01"]
    assert lab.open("night") == {}


def test_a_late_success_beside_a_failed_repeat_is_not_paid_again(lab: Lab) -> None:
    lab.put(PAY | ONCE | {"schedule": daily(2, overlap="allow")})
    lab.jump("03-02T02")
    hung = lab.begin()
    lab.start("pay", again=True)
    lab.end("hand1", is_broken=True)
    lab.system.succeed(*hung)
    assert lab.open() == {"03-01": "unknown"}


def test_a_repair_skips_what_was_done_after_its_start(lab: Lab) -> None:
    lab.put(PAY | ONCE)
    lab.until("03-02T03", broken="pay")
    assert lab.system.repair([], [])
    lab.start("pay")
    lab.end("hand1")
    lab.work()
    assert lab.did("pay") == ["03-01"]


def test_a_renamed_key_makes_old_days_unknown(lab: Lab) -> None:
    lab.put(PAY | ONCE)
    lab.until("03-02T03")
    lab.put(PAY | {"params": YESTERDAY | {"area": {"default": "eu"}}, "once": ["day", "area"]})
    assert lab.hand("pay", "03-01") == "forgotten"


@pytest.mark.parametrize("once", [["region"], ["day"]], ids=["no date", "no region"])
def test_a_once_that_hides_work_is_refused(lab: Lab, once: list[str]) -> None:
    lab.put(PAY)
    lab.schedule("pay-us", US)
    assert "once" in lab.system.put_job(PAY | {"once": once})
