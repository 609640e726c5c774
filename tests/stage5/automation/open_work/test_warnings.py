"""What dts says about a definition that would lose days."""

from collections.abc import Callable
from typing import Any

import pytest

from common.domain.errors import InvalidJob, InvalidSchedule, Rejected
from common.features.schedules.decision import initial_decision
from common.features.schedules.schedule import Schedule
from common.features.schedules.store import ScheduleWrite
from common.settings import Settings
from stage5_ops.automation.apply.kinds import Step
from stage5_ops.automation.apply.operations import StoreApply
from stage5_ops.automation.jobs import doctor
from stage5_ops.automation.jobs.change_warnings import Changes
from stage5_ops.automation.jobs.console.form_work import StoreFormWork
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.notifications.delivery.lines import translated_body
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.open_work.changing import REGIONS, TASK, TODAY, Office, new_office, payout
from tests.stage5.automation.open_work.nights import DAY, SAME_DAY

pytestmark = pytest.mark.long

LOST = f"the schedule pay will not run for {TODAY}, because the new time for that day"
BERLIN = "Europe/Berlin"


@pytest.fixture
def office(monkeypatch: pytest.MonkeyPatch) -> Office:
    return new_office(monkeypatch)


def schedule(cron: str, **fields: Any) -> Schedule:
    return Schedule.of({"job": "pay", "cron": cron, "timezone": "UTC", **fields})


def refusal(change: Callable[[], object]) -> str:
    """Return why a change is refused. That must have a translation."""
    with pytest.raises(Rejected) as refused:
        change()
    assert not translated_body(refused.value.args[0], "zh-CN").isascii()
    return str(refused.value)


@pytest.mark.parametrize(
    ("old", "new", "is_lost"),
    [
        (payout("0 23 * * *"), payout("0 1 * * *"), True),
        (payout("0 23 * * *"), payout("0 1 * * *", once=["day"]), True),
        (payout("0 23 * * *"), payout("0 23 * * *", "Asia/Tokyo"), True),
        (payout("0 2 * * *", day="yesterday"), payout("0 2 * * *"), True),
        (payout("0 2 * * *"), payout("0 20 * * *"), False),
        (payout("0 12 * * *"), payout("0 12 * * *", "America/New_York"), False),
        (payout("0 2 * * *"), payout("0 2 * * *", day="yesterday"), False),
        (payout("0 2 * * *"), payout("0 3 * * *"), False),
        (payout("0 23 * * *"), payout("0 22 * * *"), False),
        (payout("0 23 * * *"), payout("0 1 * * MON"), False),
        (payout("0 2 * * *"), payout("0 * * * *"), False),
        (payout("0 2 * * *"), payout("0 20 * * *", once=["day"]), False),
        (payout("0 23 * * *", repair="last"), payout("0 1 * * *", repair="last"), False),
    ],
)
def test_a_change_in_the_afternoon_warns_exactly_if_a_day_is_then_listed(
    office: Office, old: dict[str, Any], new: dict[str, Any], is_lost: bool
) -> None:
    assert office.put("pay", old) == []
    office.work_until(15)
    step = Step(kind="job", id="pay", revision="1", source="", definition=new, rank=1)

    of_editor = StoreFormWork.on(office.service).warnings_of_draft("pay", Job.of(new))
    of_apply = StoreApply.on(office.service).apply_warnings([step])
    warnings = office.put("pay", new)

    assert [text[: len(LOST)] for text in warnings] == ([LOST] if is_lost else [])
    assert (of_editor, of_apply) == (warnings, [f"job pay: {text}" for text in warnings])
    assert office.undone() == ([f"pay {TODAY} schedule-changed"] if is_lost else [])


def test_a_day_that_was_run_manually_is_not_lost(office: Office) -> None:
    office.put("pay", payout("0 23 * * *", day="yesterday"))
    office.work_until(15)
    office.finish(office.run("pay", day="2027-01-14"))

    assert office.put("pay", payout("0 1 * * *", day="yesterday")) == []


@pytest.mark.parametrize("work", [{"job": "pay"}, {"task": {"content": "./export $TASK_SCHEDULED_AT"}}])
def test_the_change_of_a_separate_schedule_warns_too(office: Office, work: dict[str, Any]) -> None:
    office.put("pay", {"task": TASK, "params": DAY})
    office.service.put_schedule("late", Schedule.of({"cron": "0 23 * * *", "timezone": "UTC", **work}), ANN)
    office.work_until(15)

    changed = office.service.put_schedule("late", Schedule.of({"cron": "0 1 * * *", "timezone": "UTC", **work}), ANN)

    assert changed.document
    assert changed.document["warnings"][0].startswith(f"the schedule late will not run for {TODAY}")


def test_a_schedule_that_is_replaced_by_an_earlier_one_warns_of_its_lost_day(office: Office) -> None:
    office.put("pay", {"task": TASK, "params": DAY})
    office.service.put_schedule("old", schedule("0 23 * * *"), ANN)
    office.work_until(15)

    (warning,) = Changes(office.store, {}, {"old": None, "new": schedule("0 1 * * *")}).warnings()

    assert warning.message.startswith(f"the schedule new will not run for {TODAY}")


def test_a_follower_that_owes_each_day_needs_a_job_with_a_date(office: Office) -> None:
    stock = {"task": TASK, "repair": "all", "after": {"job": "sync"}}
    office.put("sync", {"task": TASK, "schedule": {"cron": "0 2 * * *", "timezone": "UTC"}})
    (warning,) = office.put("stock", stock)
    assert "only the last run of sync does" in warning
    assert "`day: {from: day}`" in warning

    office.put("sync", payout("0 2 * * *"))
    assert office.put("stock", stock | {"params": DAY, "after": {"job": "sync", "params": SAME_DAY}}) == []


def test_once_warns_of_a_renamed_parameter_but_not_of_a_new_one(office: Office) -> None:
    office.put("pay", payout("0 2 * * *", once=["day"]))
    office.work_until(2)
    assert office.put("pay", payout("0 2 * * *", once=["day", "region"], params=REGIONS)) == []
    office.work_until(24 + 2)

    (warning,) = office.put("pay", payout("0 2 * * *", once=["day", "area"], params=DAY | {"area": {"default": "eu"}}))

    assert warning.startswith("once: work that is already done was recorded without area")


def test_once_must_tell_two_schedules_apart(office: Office) -> None:
    america = schedule("0 3 * * *", params={"region": "us"})
    office.put("pay", payout("0 2 * * *", once=["day"], params=REGIONS))

    why = refusal(lambda: office.service.put_schedule("pay-us", america, ANN))

    assert why.startswith("once: the schedules pay and pay-us differ only in region")
    assert "Write `once: [day, region]`" in why
    office.put("pay", payout("0 2 * * *", once=["day", "region"], params=REGIONS))
    office.service.put_schedule("pay-us", america, ANN)
    assert refusal(lambda: office.put("pay", payout("0 2 * * *", once=["day"], params=REGIONS))) == why


def test_an_apply_is_checked_with_all_its_changes(office: Office) -> None:
    office.put("pay", payout("0 2 * * *", once=["day"], params=REGIONS))
    america = schedule("0 3 * * *", params={"region": "us"}).document()
    added = Step(kind="schedule", id="pay-us", revision="0", source="", definition=america, rank=3)
    job = payout("0 2 * * *", once=["day", "region"], params=REGIONS)
    changed = Step(kind="job", id="pay", revision="1", source="", definition=job, rank=1)

    (problem,) = StoreApply.on(office.service).apply_references([added])

    assert problem.message.startswith("schedule 'pay-us': once: the schedules pay and pay-us differ")
    assert StoreApply.on(office.service).apply_references([changed, added]) == []


def test_once_must_name_the_date_of_each_schedule(office: Office) -> None:
    advice = "Write `once: [day, region]`"
    assert advice in refusal(lambda: office.put("pay", payout("0 2 * * *", once=["region"], params=REGIONS)))

    office.put("pay", {"task": TASK, "params": REGIONS, "once": ["region"]})
    assert advice in refusal(lambda: office.service.put_schedule("nightly", schedule("0 2 * * *"), ANN))

    office.put("pay", {"task": TASK, "params": REGIONS})
    office.service.put_schedule("nightly", schedule("0 2 * * *"), ANN)
    assert advice in refusal(lambda: office.put("pay", {"task": TASK, "params": REGIONS, "once": ["region"]}))


def test_once_without_any_date_is_refused_unless_the_schedule_ends(office: Office) -> None:
    job = payout("0 2 * * *", once=["region"], params={"region": {"default": "eu"}})
    with pytest.raises(InvalidJob, match="names no date that the schedule moves"):
        office.put("pay", job)

    job["schedule"] |= {"until": "2090-01-01T00:00:00Z"}
    assert office.put("pay", job) == []


@pytest.mark.parametrize(
    ("times", "is_refused"),
    [
        ({"cron": "30 22 * * *"}, True),
        ({"cron": "30 22 * * MON-FRI"}, True),
        ({"cron": "30 18 * * *", "timezone": "America/New_York"}, True),
        ({"cron": None, "every": "1d", "offset": "22h30m", "timezone": BERLIN}, True),
        ({"cron": "30 21 * * *"}, False),
        ({"cron": "30 23 * * *"}, False),
        ({"cron": "30 * * * *"}, False),
        ({"cron": "30 10,22 * * *"}, False),
        ({"cron": "30 23 * * *", "timezone": BERLIN}, False),
    ],
)
def test_summer_time_must_not_move_a_daily_time_across_midnight(
    office: Office, times: dict[str, Any], is_refused: bool
) -> None:
    office.put("pay", {"task": TASK, "params": DAY, "timezone": BERLIN})
    nightly = schedule(**times)

    if is_refused:
        why = refusal(lambda: office.service.put_schedule("nightly", nightly, ANN))
        assert "between 23:30 and 00:30" in why
        assert why.endswith(f"`timezone: {BERLIN}`")
    else:
        assert office.service.put_schedule("nightly", nightly, ANN).answer.done


def test_the_zone_of_a_step_counts_too(office: Office) -> None:
    night = {"workflow": {"tasks": {"pay": {"job": "pay"}}}, "schedule": {"cron": "30 22 * * *", "timezone": "UTC"}}
    in_berlin = {"task": TASK, "params": DAY, "timezone": BERLIN}
    office.put("pay", in_berlin)
    assert "summer time" in refusal(lambda: office.put("night", night))

    office.put("pay", {"task": TASK, "params": DAY})
    office.put("night", night)
    office.undone()
    assert "the schedule night" in refusal(lambda: office.put("pay", in_berlin))


def test_a_stored_schedule_that_is_refused_today_goes_on_and_the_doctor_names_it(office: Office) -> None:
    job = {"task": TASK, "params": DAY, "timezone": BERLIN}
    office.put("pay", job)
    old = schedule("30 22 * * *")
    office.store.put_schedules(
        [ScheduleWrite("nightly", old, initial_decision(old, "nightly", office.clock.now), "")], ANN
    )

    office.put("pay", job | {"title": "Payout"})
    assert office.service.put_schedule("nightly", old, ANN).answer.done
    with pytest.raises(InvalidSchedule, match="summer time"):
        office.service.put_schedule("nightly", schedule("30 22 * * *", jitter=5), ANN)
    office.work_until(23)

    assert office.done_by("nightly.20270115T223000Z") == "pay#1"
    assert "summer time moves it" in str(list(doctor.checks(office.store, Settings())))
