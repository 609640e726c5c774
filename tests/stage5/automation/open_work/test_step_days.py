"""A workflow without a date of its own works on the day that its steps get."""

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from common.features.schedules.runs import BACKFILL
from common.features.schedules.schedule import Schedule
from stage5_ops.automation.open_work.days.operations import StoreDays
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.automation.repairs.services import Repairer
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.open_work.nights import NIGHTLY, Nights

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("midday")]

YESTERDAY = {"day": {"type": "date", "default": "yesterday"}}
STEPS = {"pay": {"job": "pay"}, "mail": {"content": "./mail", "needs": "pay"}}
PAY = {
    "task": {"task": {"content": "./pay"}},
    "child-run": {"workflow": {"tasks": {"send": {"content": "./pay"}}}},
}


def day(nights: Nights, ago: int = 0) -> str:
    return str(datetime.fromtimestamp(nights.store.now(), UTC).date() - timedelta(ago))


def put_nightly(nights: Nights, pay: str = "task", steps: dict[str, Any] = STEPS, **fields: Any) -> None:
    nights.put_job({"jobId": "pay", "params": YESTERDAY, **PAY[pay]})
    nights.nightly("nightly", workflow={"tasks": steps}, **fields)


def fail(nights: Nights, ago: int = 0, hour: int = 2, name: str = "nightly") -> str:
    run_id = nights.fire(name, day(nights, ago), hour=hour)
    nights.finish(nights.ready()[0], ok=False)
    return run_id


def paid_days(nights: Nights) -> list[str]:
    """Let all ready work succeed."""
    paid = []
    while ready := nights.ready():
        if job := nights.task(ready[0]).job:
            paid += [job.params["day"]] if job.job_id == "pay" else []
        nights.finish(ready[0])
    return paid


def repair(nights: Nights, *reasons: str) -> list[str]:
    repairs = StoreRepairs.on(nights.service)
    if keys := [work["key"] for work in repairs.plan_repair(choose=reasons)["runs"]]:
        repairs.start_repair(keys, False, ANN)
    paid = []
    for _ in range(2 * len(keys)):
        Repairer(nights.store).step()
        paid += paid_days(nights)
    return paid


MENDS: dict[str, Callable[[Nights, str], object]] = {
    "run": lambda nights, _failed: nights.run("nightly"),
    "retry-all": lambda nights, failed: nights.service.repeat_workflow(failed, ANN),
    "run-now": lambda nights, _failed: nights.service.run_schedule("nightly", ANN),
}


@pytest.mark.parametrize("pay", PAY)
@pytest.mark.parametrize("mend", MENDS)
def test_a_night_that_a_person_has_mended_is_not_paid_again(nights: Nights, mend: str, pay: str) -> None:
    put_nightly(nights, pay)
    MENDS[mend](nights, fail(nights))

    assert paid_days(nights) == [day(nights, 1)]
    assert nights.undone() == []
    assert repair(nights) == []
    (work,) = StoreDays.on(nights.service).day_work("nightly", day(nights, 1))
    assert (work["state"], work["count"]) == ("done", 1)
    assert not [found for found in nights.violations() if found.startswith("I52")]


def test_a_manual_run_mends_only_the_day_that_its_steps_get(nights: Nights) -> None:
    put_nightly(nights)
    fail(nights, ago=1)
    fail(nights)
    nights.run("nightly")
    paid_days(nights)

    assert repair(nights) == [day(nights, 2)]
    assert nights.undone() == []


@pytest.mark.parametrize("pay", PAY)
def test_the_copy_of_an_older_night_pays_the_day_of_that_night(nights: Nights, pay: str) -> None:
    put_nightly(nights, pay)
    older = fail(nights, ago=2)
    fail(nights)
    nights.service.repeat_workflow(older, ANN)

    assert paid_days(nights) == [day(nights, 3)]
    assert nights.owed() == [f"nightly {day(nights, 1)}"]


@pytest.mark.parametrize("pay", PAY)
def test_a_manual_run_counts_days_in_the_time_zone_of_its_schedule(nights: Nights, pay: str) -> None:
    # At noon in UTC, it is already tomorrow there.
    put_nightly(nights, pay, schedule=NIGHTLY | {"timezone": "Pacific/Kiritimati"})
    fail(nights, hour=11)
    nights.run("nightly")

    assert paid_days(nights) == [day(nights)]
    assert nights.undone() == []


def test_two_times_of_one_day_are_one_piece_of_work(nights: Nights) -> None:
    put_nightly(nights, schedule=NIGHTLY | {"cron": "0 2,8 * * *"})
    fail(nights)
    fail(nights, hour=8)

    assert repair(nights) == [day(nights, 1)]
    assert nights.undone() == []


@pytest.mark.parametrize(
    "step",
    [{"content": './load "${TASK_SCHEDULED_AT:?}"'}, {"job": "each"}, {"job": "timed"}],
    ids=["own", "repair-all", "inner"],
)
def test_a_workflow_with_work_for_each_time_keeps_each_time(nights: Nights, step: dict[str, str]) -> None:
    nights.put_job({"jobId": "each", "repair": "all", "task": {"content": "./each"}})
    nights.put_job({"jobId": "timed", "task": {"content": './load "${TASK_SCHEDULED_AT:?}"'}})
    steps = {"pay": {"job": "pay"}, "load": step | {"needs": "pay"}}
    put_nightly(nights, steps=steps, schedule=NIGHTLY | {"cron": "0 2,8 * * *"})
    early = fail(nights)
    fail(nights, hour=8)
    nights.run("nightly")
    paid_days(nights)
    assert nights.owed() == [f"nightly {day(nights)}T{hour}:00:00.000Z" for hour in ("02", "08")]

    nights.service.repeat_workflow(early, ANN)
    paid_days(nights)
    assert nights.owed() == [f"nightly {day(nights)}T08:00:00.000Z"]


def test_missed_nights_are_mended_and_repaired_by_their_days(nights: Nights) -> None:
    put_nightly(nights)
    nights.miss("nightly", day(nights, 1), day(nights))
    assert len(nights.undone()) == 2
    nights.run("nightly")
    paid_days(nights)

    assert repair(nights, "missed") == [day(nights, 2)]
    assert nights.undone() == []


def test_a_schedule_without_a_job_is_mended_by_run_now(nights: Nights) -> None:
    put_nightly(nights)
    nights.service.put_schedule("plain", Schedule.of(NIGHTLY | {"workflow": {"tasks": STEPS}}), ANN)
    fail(nights, name="plain")
    assert len(nights.undone()) == 1
    nights.service.run_schedule("plain", ANN)
    paid_days(nights)

    assert nights.undone() == []


@pytest.mark.parametrize("pay", PAY)
def test_a_schedule_without_a_job_is_mended_by_a_copy(nights: Nights, pay: str) -> None:
    put_nightly(nights, pay)
    nights.service.put_schedule("plain", Schedule.of(NIGHTLY | {"workflow": {"tasks": STEPS}}), ANN)
    nights.service.repeat_workflow(fail(nights, ago=2, name="plain"), ANN)

    assert paid_days(nights) == [day(nights, 3)]
    assert nights.undone() == []


def test_a_copy_that_fails_opens_no_work(nights: Nights) -> None:
    nights.put_job({"jobId": "pay", "task": {"content": "./sync"}})
    nights.service.put_schedule("plain", Schedule.of(NIGHTLY | {"workflow": {"tasks": STEPS}}), ANN)
    first = nights.fire("plain", day(nights))
    nights.finish_all()
    nights.finish(f"{nights.service.repeat_workflow(first, ANN)}.pay", ok=False)

    assert nights.undone() == []


def test_a_backfill_skips_a_mended_night(nights: Nights) -> None:
    put_nightly(nights)
    nights.run("nightly")
    paid_days(nights)

    nights.fire("nightly", day(nights), BACKFILL)

    assert paid_days(nights) == []
    assert nights.store.schedule_history("nightly")[-1]["reason"] == "nightly#1 has done this work already"
