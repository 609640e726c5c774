"""What dts says about days that a definition loses or does twice. Each story begins on 15 January 2027 at midnight."""

from types import SimpleNamespace
from typing import Any

import fakeredis.commands_mixins.server_mixin as fake_server
import pytest

from common.clock import SystemClock
from common.domain.errors import InvalidJob
from common.domain.term import Term
from common.features.schedules.runs import BACKFILL, PendingRun
from common.features.schedules.schedule import Schedule
from common.features.stage5.jobs.repeat import repeat_text
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.text.timestamps import to_seconds
from stage2_zk.scheduler.scans.schedules import ScheduleScan
from stage5_ops.automation.apply.kinds import Step
from stage5_ops.automation.apply.operations import StoreApply
from stage5_ops.automation.jobs.change_warnings import Changes
from stage5_ops.automation.jobs.console.form_work import StoreFormWork
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.notifications.delivery.lines import translated_body
from stage5_ops.automation.open_work.days.operations import StoreDays
from stage5_ops.automation.reruns.backfills import backfill_warnings
from stage5_ops.system.runners.views import start_view
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.open_work.nights import DAY, SAME_DAY, Nights
from tests.support.servers import FakeRedisServer

pytestmark = pytest.mark.long

TODAY = "2027-01-15"
MIDNIGHT = to_seconds(f"{TODAY}T00:00:00.000Z")
TASK = {"content": "./pay"}
REGIONS = DAY | {"region": {"default": "eu"}}
LOST = f"the schedule pay will not run for {TODAY}, because the new time for that day"
TWICE = f"the schedule pay will run for {TODAY} a second time"


def payout(cron: str, zone: str = "UTC", day: str = "today", **fields: Any) -> dict[str, Any]:
    params = {"day": {"type": "date", "default": day}}
    return {"task": TASK, "params": params, "schedule": {"cron": cron, "timezone": zone}, **fields}


class Office(Nights):
    def __init__(self, clock: SimpleNamespace) -> None:
        super().__init__(FakeRedisServer().client())
        self.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 10**9)
        self.clock = clock

    def put(self, job_id: str, fields: dict[str, Any]) -> list[str]:
        """Store a job, and return its warnings. Each must have a translation."""
        warnings = (self.jobs.put_job(job_id, Job.of(fields), ANN).document or {}).get("warnings", [])
        assert not any(translated_body(text, "zh-CN").isascii() for text in warnings)
        return list(warnings)

    def work_until(self, hour: int) -> None:
        """Let all runs up to this hour succeed."""
        while self.clock.now < MIDNIGHT + hour * 3600:
            self.clock.now += 3600
            while not ScheduleScan(self.store, Term("scheduler-1", 1), SystemClock()).step():
                pass
            while self.ready():
                self.finish_all()
                Followers(self.store, "manager-1").step()

    def today(self, job_id: str) -> str:
        return StoreDays.on(self.service).day_work(job_id, TODAY)[0]["state"]


@pytest.fixture
def office(monkeypatch: pytest.MonkeyPatch) -> Office:
    clock = SimpleNamespace(now=MIDNIGHT + 1)
    monkeypatch.setattr(fake_server, "time", SimpleNamespace(time=lambda: clock.now))
    return Office(clock)


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (payout("0 23 * * *"), payout("0 1 * * *"), LOST),
        (payout("0 23 * * *"), payout("0 23 * * *", "Asia/Tokyo"), LOST),
        (payout("0 2 * * *", day="yesterday"), payout("0 2 * * *"), LOST),
        (payout("0 2 * * *"), payout("0 20 * * *"), TWICE),
        (payout("0 12 * * *"), payout("0 12 * * *", "America/New_York"), TWICE),
        (payout("0 2 * * *"), payout("0 2 * * *", day="yesterday"), TWICE),
        (payout("0 2 * * *"), payout("0 3 * * *"), ""),
        (payout("0 23 * * *"), payout("0 22 * * *"), ""),
        (payout("0 23 * * *"), payout("0 1 * * MON"), ""),
        (payout("0 2 * * *"), payout("0 * * * *"), ""),
        (payout("0 2 * * *"), payout("0 20 * * *", once=["day"]), ""),
        (payout("0 23 * * *", repair="last"), payout("0 1 * * *", repair="last"), ""),
    ],
)
def test_a_change_in_the_afternoon_warns_only_if_it_loses_or_repeats_a_day(
    office: Office, old: dict[str, Any], new: dict[str, Any], expected: str
) -> None:
    assert office.put("pay", old) == []
    office.work_until(15)
    step = Step(kind="job", id="pay", revision="1", source="", definition=new, rank=1)

    of_editor = StoreFormWork.on(office.service).warnings_of_draft("pay", Job.of(new))
    of_apply = StoreApply.on(office.service).apply_warnings([step])
    warnings = office.put("pay", new)

    assert [text[: len(expected)] for text in warnings] == ([expected] if expected else [])
    assert (of_editor, of_apply) == (warnings, [f"job pay: {text}" for text in warnings])


@pytest.mark.parametrize("work", [{"job": "pay"}, {"task": {"content": "./export $TASK_SCHEDULED_AT"}}])
def test_the_change_of_a_separate_schedule_warns_too(office: Office, work: dict[str, Any]) -> None:
    office.put("pay", {"task": TASK, "params": DAY})
    office.service.put_schedule("late", Schedule.of({"cron": "0 23 * * *", "timezone": "UTC", **work}), ANN)
    office.work_until(15)

    changed = office.service.put_schedule("late", Schedule.of({"cron": "0 1 * * *", "timezone": "UTC", **work}), ANN)

    assert changed.document
    assert changed.document["warnings"][0].startswith(f"the schedule late will not run for {TODAY}")


@pytest.mark.parametrize(("cron", "state"), [("0 2 * * *", "done-twice"), ("0 2,18 * * *", "done")])
def test_a_daily_schedule_that_does_a_day_again_has_done_it_twice(office: Office, cron: str, state: str) -> None:
    office.put("pay", payout(cron, repair="all"))
    office.follower("mail", "pay", SAME_DAY, params=DAY)
    office.work_until(15)

    office.put("pay", payout("0 20 * * *", repair="all"))
    office.work_until(20)

    assert (office.today("pay"), office.today("mail")) == (state, state)
    assert bool(office.task("pay.20270115T200000Z").warnings) == (state == "done-twice")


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

    (warning,) = office.put("pay", payout("0 2 * * *", once=["date"], params={"date": DAY["day"]}))

    assert warning.startswith("once: work that is already done was recorded without date")


def test_once_warns_if_it_does_not_tell_two_schedules_apart(office: Office) -> None:
    america = Schedule.of({"job": "pay", "cron": "0 3 * * *", "timezone": "UTC", "params": {"region": "us"}})
    office.put("pay", payout("0 2 * * *", once=["day"], params=REGIONS))

    (added,) = (office.service.put_schedule("pay-us", america, ANN).document or {})["warnings"]

    assert added.startswith("once: the schedules pay and pay-us differ only in region")
    assert office.put("pay", payout("0 1 * * *", once=["day"], params=REGIONS)) == [added]
    assert office.put("pay", payout("0 1 * * *", once=["day", "region"], params=REGIONS)) == []


def test_a_schedule_that_is_renamed_and_moved_names_the_backfill_for_its_lost_day(office: Office) -> None:
    office.put("pay", {"task": TASK, "params": DAY})
    office.service.put_schedule("old", Schedule.of({"job": "pay", "cron": "0 23 * * *", "timezone": "UTC"}), ANN)
    office.work_until(15)
    new = Schedule.of({"job": "pay", "cron": "0 1 * * *", "timezone": "UTC"})

    (warning,) = Changes(office.store, {}, {"old": None, "new": new}).warnings()

    time = f"{TODAY}T01:00:00Z"
    assert warning.message.endswith(f"Run `dts schedule backfill new --from {time} --until {time}`")


def test_a_schedule_that_moves_out_of_its_job_warns_of_a_repeated_day(office: Office) -> None:
    office.put("pay", payout("0 2 * * *"))
    office.work_until(15)
    job = Job.of(payout("0 2 * * *") | {"schedule": None})
    new = Schedule.of({"job": "pay", "cron": "0 20 * * *", "timezone": "UTC"})

    (warning,) = Changes(office.store, {"pay": job}, {"new": new}).warnings()

    assert warning.message.startswith(f"the schedule new will run for {TODAY} a second time")


def test_once_without_a_moving_date_is_refused_unless_the_schedule_ends(office: Office) -> None:
    job = payout("0 2 * * *", once=["region"], params=REGIONS)
    with pytest.raises(InvalidJob, match="names no date that the schedule moves"):
        office.put("pay", job)

    job["schedule"] |= {"until": "2090-01-01T00:00:00Z"}
    assert office.put("pay", job) == []


@pytest.mark.parametrize(
    ("cron", "advice"),
    [("0 2 * * *", ". To prevent that, add `once: [day, region]` to the job pay"), ("0 2,9 * * *", "")],
)
def test_a_repeat_names_the_line_to_add_unless_that_skips_regular_runs(office: Office, cron: str, advice: str) -> None:
    office.put("pay", payout(cron, params=REGIONS))
    office.work_until(2)

    (repeat,) = office.jobs.run_job("pay", {"day": TODAY}, ANN)["repeats"]

    assert repeat_text(repeat) == f"this run repeats the work of pay#1, which has succeeded{advice}"


def test_only_the_starter_is_told_that_the_schedule_will_do_the_same_day(office: Office) -> None:
    office.put("pay", payout("0 23 * * *", params=REGIONS, repair="all"))
    later = f"the schedule will do the same work again at {TODAY} 23:00 UTC"

    started = office.jobs.run_job("pay", {"day": TODAY}, ANN)

    assert started["note"] == f"{later}. To prevent that, add `once: [day, region]` to the job pay"
    assert start_view(started)["note"] == later
    assert not office.task(started["taskId"]).warnings
    assert "note" not in office.jobs.run_job("pay", {"day": TODAY, "region": "us"}, ANN)
    assert "note" not in office.jobs.run_job("pay", {"day": "2027-01-14"}, ANN)


def test_with_once_the_schedule_and_a_follower_are_said_to_skip_the_day(office: Office) -> None:
    office.put("pay", payout("0 23 * * *", once=["day"]))
    office.follower("mail", "pay", SAME_DAY, params=DAY, once=["day"])
    office.follower("archive", "mail", SAME_DAY, params=DAY)
    office.finish(office.run("mail", day=TODAY))
    office.finish(office.follow())

    started = office.jobs.run_job("pay", {"day": TODAY}, ANN)

    assert started["note"] == f"if this run succeeds, the schedule will skip the same work at {TODAY} 23:00 UTC"
    assert [*map(repeat_text, started["repeats"])] == ["the follower mail is skipped, because mail#1 has done its work"]
    assert not office.task(started["taskId"]).warnings


@pytest.mark.parametrize(
    ("once", "expected"),
    [
        (None, f"does it again: {TODAY} 03:00 (pay#1). To prevent that, add `once: [day]` to the job pay"),
        (["day"], f"the backfill skips these times: {TODAY} 03:00 (pay#1)"),
    ],
)
def test_a_backfill_after_a_change_names_the_done_day(office: Office, once: list[str] | None, expected: str) -> None:
    office.put("pay", payout("0 2 * * *", once=once))
    office.work_until(15)
    office.put("pay", payout("0 3 * * *", once=once))
    (record,) = office.store.schedules(["pay"])
    assert record
    turns = [PendingRun(int(MIDNIGHT) + 3 * 3600, BACKFILL)]

    (warning,) = backfill_warnings(office.store, record, turns, turns)

    assert warning.endswith(expected)
