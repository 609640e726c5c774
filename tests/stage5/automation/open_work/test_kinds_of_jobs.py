"""Whether each day of a job counts, or only its last run. docs/days.md has the main rule."""

from collections.abc import Callable
from functools import partial
from typing import Any

import pytest

from common.features.schedules.schedule import Schedule
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.open_work.model import superseded_advice
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, SAME_DAY, TUESDAY, Nights

pytestmark = pytest.mark.long

WEDNESDAY = "2026-06-03"
YESTERDAY = {"day": {"type": "date", "default": "yesterday"}}


def monday_fails_and_tuesday_succeeds(nights: Nights, **fields: Any) -> None:
    nights.nightly("job", **fields)
    nights.fail("job", TUESDAY)
    nights.finish(nights.fire("job", WEDNESDAY))


def a_person_did_monday_first(nights: Nights) -> None:
    nights.nightly("job", params=YESTERDAY)
    nights.finish(nights.run("job", day=MONDAY))
    nights.fire("job", TUESDAY)


def one_of_two_regions_fails(nights: Nights, params: dict[str, Any]) -> None:
    nights.put_job({"jobId": "job", "task": {"content": "./work"}, "params": params | {"region": {}}})
    for region in ("eu", "us"):
        nights.service.put_schedule(region, Schedule.of(NIGHTLY | {"job": "job", "params": {"region": region}}), ANN)
    nights.fail("eu", TUESDAY)
    nights.finish(nights.fire("us", TUESDAY, hour=3))


def the_first_value_fails_and_the_second_succeeds(nights: Nights, **fields: Any) -> None:
    nights.nightly("make", task={"content": "./make", "returns": "json"})
    nights.follower("job", "make", {"number": {"task": "make"}}, params={"number": {"type": "integer"}}, **fields)
    for number, day in enumerate((MONDAY, TUESDAY), 7):
        nights.finish(nights.fire("make", day), number)
        nights.finish(nights.follow(), ok=day == TUESDAY)


def a_typo_in_the_schedule_is_corrected(nights: Nights) -> None:
    nights.nightly("job", params={"db": {}}, schedule=NIGHTLY | {"params": {"db": "typo"}})
    nights.fail("job", MONDAY)
    nights.nightly("job", params={"db": {}}, schedule=NIGHTLY | {"params": {"db": "shop"}})
    nights.finish(nights.fire("job", TUESDAY))


def the_date_of_a_monthly_job_is_edited(nights: Nights, second: str = "2026-12-31", **fields: Any) -> None:
    params = {"day": {"type": "date"}, "db": {}}
    nights.nightly("job", params=params, schedule=NIGHTLY | {"params": {"day": "2026-11-30", "db": "typo"}}, **fields)
    nights.fail("job", MONDAY)
    nights.nightly("job", params=params, schedule=NIGHTLY | {"params": {"day": second, "db": "shop"}}, **fields)
    nights.finish(nights.fire("job", TUESDAY))


def a_constant_looks_like_a_date(nights: Nights) -> None:
    nights.nightly("job", params={"api_version": {"default": "2023-10-16"}})
    nights.finish(nights.fire("job", MONDAY))
    nights.fail("job", TUESDAY)
    nights.fail("job", WEDNESDAY)


def an_hourly_job_fails_once(nights: Nights, hour: int) -> None:
    nights.nightly("job", params=DAY, schedule=NIGHTLY | {"cron": "0 * * * *"})
    for due in (22, 23):
        nights.finish(nights.fire("job", MONDAY, hour=due), ok=due != hour)


def the_follower_of_a_mended_day_fails(nights: Nights) -> None:
    nights.nightly("first", params=DAY)
    nights.follower("job", "first", SAME_DAY, params={"day": {"type": "date"}})
    nights.fail("first", MONDAY)
    nights.finish(nights.run("first", day=MONDAY))
    nights.finish(nights.follow(), ok=False)


def a_step_runs_a_job(nights: Nights, inner: dict[str, Any], **step: Any) -> None:
    nights.put_job({"jobId": "pay", "task": {"content": "./pay"}, **inner})
    nights.nightly("job", workflow={"tasks": {"wages": {"job": "pay", **step}}})
    nights.finish(f"{nights.fire('job', TUESDAY)}.wages", ok=False)
    nights.finish(f"{nights.fire('job', WEDNESDAY)}.wages")


def a_job_loses_its_date(nights: Nights) -> None:
    monday_fails_and_tuesday_succeeds(nights, params=YESTERDAY)
    nights.nightly("job")
    nights.finish(nights.fire("job", "2026-06-04"))


TUESDAY_NIGHT = f"job {TUESDAY} failed"
TABLE: dict[str, tuple[Callable[[Nights], None], list[str]]] = {
    "payout": (partial(monday_fails_and_tuesday_succeeds, params=YESTERDAY), [f"job {MONDAY} failed"]),
    "payout-by-hand": (a_person_did_monday_first, []),
    "payout-regions": (partial(one_of_two_regions_fails, params=YESTERDAY), [f"job {MONDAY} failed"]),
    "sync": (monday_fails_and_tuesday_succeeds, []),
    "ship": (partial(the_first_value_fails_and_the_second_succeeds, repair="last"), []),
    "typo": (a_typo_in_the_schedule_is_corrected, []),
    "month": (the_date_of_a_monthly_job_is_edited, ["job superseded"]),
    "month-corrected": (partial(the_date_of_a_monthly_job_is_edited, second="2026-11-30"), []),
    "month-last": (partial(the_date_of_a_monthly_job_is_edited, repair="last"), []),
    "month-all": (partial(the_date_of_a_monthly_job_is_edited, repair="all"), [f"job {MONDAY} failed"]),
    "batch": (partial(the_first_value_fails_and_the_second_succeeds, repair="all"), ["job failed"]),
    "constant": (a_constant_looks_like_a_date, ["job failed"]),
    "hourly": (partial(an_hourly_job_fails_once, hour=23), [f"job {MONDAY} failed"]),
    "follower": (the_follower_of_a_mended_day_fails, [f"job {MONDAY} failed"]),
    "ship-or-batch": (the_first_value_fails_and_the_second_succeeds, ["job superseded"]),
    "hourly-recovers": (partial(an_hourly_job_fails_once, hour=22), []),
    "sync-regions": (partial(one_of_two_regions_fails, params={}), ["job failed"]),
    "dated-last": (partial(monday_fails_and_tuesday_succeeds, params=YESTERDAY, repair="last"), []),
    "plain-all": (partial(monday_fails_and_tuesday_succeeds, repair="all"), [TUESDAY_NIGHT]),
    "step-dated": (partial(a_step_runs_a_job, inner={"params": YESTERDAY}), [f"job {MONDAY} failed"]),
    "step-all": (partial(a_step_runs_a_job, inner={"repair": "all"}), [TUESDAY_NIGHT]),
    "step-last": (partial(a_step_runs_a_job, inner={"params": YESTERDAY, "repair": "last"}), []),
    "step-constant": (partial(a_step_runs_a_job, inner={"params": YESTERDAY}, params={"day": MONDAY}), []),
    "date-removed": (a_job_loses_its_date, [f"job {MONDAY} failed"]),
}


@pytest.mark.parametrize("row", TABLE)
def test_what_stays_open(nights: Nights, row: str) -> None:
    story, undone = TABLE[row]
    story(nights)
    assert nights.undone() == undone
    assert len(nights.open()) == len(undone)
    assert not [found for found in nights.violations() if found.startswith("I52")]


@pytest.mark.parametrize(("repair", "undone"), [("last", []), ("all", ["job failed"])])
def test_the_advised_line_settles_superseded_work(nights: Nights, repair: str, undone: list[str]) -> None:
    the_first_value_fails_and_the_second_succeeds(nights)
    (work,) = nights.open()
    assert superseded_advice(work).startswith("job#2 has succeeded since")
    assert f"`repair: {repair}`" in superseded_advice(work)
    nights.follower("job", "make", {"number": {"task": "make"}}, params={"number": {"type": "integer"}}, repair=repair)
    assert nights.undone() == undone


def test_a_superseded_month_is_done_by_a_run_for_its_date(nights: Nights) -> None:
    the_date_of_a_monthly_job_is_edited(nights)
    nights.finish(nights.run("job", day="2026-11-30", db="typo"))
    assert nights.undone() == []


def test_a_job_that_gets_repair_last_names_the_days_that_it_gives_up(nights: Nights) -> None:
    monday_fails_and_tuesday_succeeds(nights, params=YESTERDAY)
    job = Job.of({"task": {"content": "./work"}, "schedule": NIGHTLY, "params": YESTERDAY, "repair": "last"})

    first, again = (nights.jobs.put_job("job", job, ANN).document or {} for _ in range(2))

    assert [warning for warning in first["warnings"] if f"has succeeded: {MONDAY}." in warning]
    assert not again.get("warnings")


def test_the_repair_of_an_old_version_does_not_make_up_for_a_newer_one(nights: Nights) -> None:
    nights.nightly("make", task={"content": "./make", "returns": "json"})
    nights.follower("ship", "make", {"version": {"task": "make"}}, params={"version": {}}, repair="last")
    for version, day in (("v1", MONDAY), ("v2", TUESDAY)):
        nights.finish(nights.fire("make", day), version)
        nights.finish(nights.follow(), ok=False)
    nights.finish(nights.run("ship", version="v1"))
    assert [work["params"] for work in nights.open()] == [{"version": "v2"}]
    nights.finish(nights.run("ship", version="v3"))
    assert nights.open() == []


def test_a_job_shows_its_kind_and_why(nights: Nights) -> None:
    fixed = {"day": {"type": "date", "default": MONDAY}}
    nights.nightly("moving", params=DAY)
    nights.nightly("pinned", params=DAY, schedule=NIGHTLY | {"params": {"day": MONDAY}})
    nights.nightly("timed", task={"content": './pay "${TASK_SCHEDULED_AT:?}"'})
    nights.nightly("declared", params=DAY, repair="last")
    nights.follower("passed", "moving", SAME_DAY, params=fixed)
    nights.follower("constant", "pinned", SAME_DAY, params=fixed)
    nights.put_job({"jobId": "separate", "task": {"content": "./work"}, "params": fixed})
    nights.service.put_schedule("s", Schedule.of(NIGHTLY | {"job": "separate", "params": {"day": "today"}}), ANN)

    shown = {name: nights.operations.repair_rule(name) for name in JobStore(nights.store).ids()}

    assert nights.operations.repair_rule("s") is None
    assert {name: (rule["repair"], rule["because"]) for name, rule in shown.items() if rule} == {
        "moving": ("all", "schedule"),
        "pinned": ("last", "no-date"),
        "timed": ("all", "scheduled-time"),
        "declared": ("last", "declared"),
        "passed": ("all", "leader"),
        "constant": ("last", "unclear"),
        "separate": ("all", "schedule"),
    }
