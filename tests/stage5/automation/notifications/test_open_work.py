"""Reminders and `recovered` name the days that no run has done."""

import pytest

from common.domain.result import Result, success
from common.features.schedules.operations import StoreSchedules
from common.features.schedules.schedule import Schedule
from stage5_ops.automation.notifications.delivery.lines import message_lines
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.automation.pause_records.store import PauseStore
from stage5_ops.automation.pauses.operations import StorePauses
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.automation.repairs.services import Repairer
from stage5_ops.automation.reruns.from_step.operations import Reruns
from tests.stage5.automation.approvals.conftest import ANN
from tests.stage5.automation.notifications.conftest import NotificationHarness
from tests.stage5.automation.notifications.test_branches import PARAMS, FlowSite
from tests.stage5.automation.notifications.test_failing_jobs import (
    FAILED,
    HOURLY,
    OPS,
    RECOVERED,
    REMINDED,
    both_kinds,
    broken,
)

pytestmark = pytest.mark.long

DAILY = {"cron": "0 9 * * *"}
"""Its first time is the next hour."""


@pytest.fixture
def site(harness: NotificationHarness) -> FlowSite:
    return FlowSite(harness)


@both_kinds
def test_a_job_that_works_again_is_reminded_of_until_its_day_is_done(site: FlowSite, kind: str) -> None:
    site.job(kind=kind, params=PARAMS)
    site.scheduled(broken())
    assert site.by_hand(success(), day="2027-01-16") == RECOVERED
    assert message_lines(site.body)[1:3] == ["still open: 2027-01-15", "next: dts retry --open"]
    assert message_lines(site.body, "zh-CN")[1] == "仍未完成：2027-01-15"

    assert (site.reminded(60), site.reminded(), site.reminded(60)) == ([], REMINDED, [])
    assert message_lines(site.body)[:2] == ["dts: reminder: job backup has open work", "still open: 2027-01-15"]
    assert (site.by_hand(success(), day="2027-01-15"), site.reminded()) == ([], [])


def test_only_a_pause_of_many_jobs_without_an_end_is_reminded_of(site: FlowSite) -> None:
    site.job(params=PARAMS)
    site.scheduled(broken())
    jobs = ["backup", "eu", "us"]
    for name in jobs[1:]:
        StoreSchedules(site.store).put_schedule(name, Schedule.of({**HOURLY, "task": {"content": "true"}}), ANN)
    pauses = PauseStore(site.store)
    pauses.put(["backup"], "retired", ANN, None, None)
    pauses.put(jobs, "freeze", ANN, None, "2099-01-01T00:00:00Z")
    assert (site.reminded(), site.failing()) == ([], [])
    pause_id = pauses.put(jobs, "database upgrade", ANN, None, None)["pauseId"]
    assert (site.reminded(60), site.reminded(), site.reminded(60)) == ([], REMINDED, [])
    title, row, advice = message_lines(site.body)
    assert title == "dts: reminder: jobs are still paused"
    assert row.startswith("paused: 3 jobs, by ann, since 2027-01-")
    assert advice == f"next: dts job resume --pause {pause_id}"
    assert message_lines(site.body, "zh-CN")[1].endswith("起暂停：database upgrade")


@pytest.mark.parametrize("is_paused", [False, True])
def test_a_cancelled_day_causes_no_reminder_but_is_named_in_one_that_is_sent(site: FlowSite, is_paused: bool) -> None:
    site.job("pay", params=PARAMS)
    site.service.cancel(site.fire(), ANN)
    if is_paused:
        site.service.pause_schedule("pay", ANN)
    assert (site.news(), site.reminded(), site.reminded()) == ([], [], [])

    site.put("backup", task={"content": "x"}, notify=OPS, schedule=HOURLY, params=PARAMS)
    site.end(broken(), *(run for run in site.fire() if run.startswith("backup")))

    assert site.reminded() == REMINDED
    assert [entry["name"] for entry in site.body["data"]["failing"]] == ["backup"]
    (entry,) = site.body["data"]["notDone"]
    assert (entry["job"], entry["days"][0]) == ("pay", {"day": "2027-01-15", "reason": "cancelled"})
    assert message_lines(site.body)[-2].startswith("not done: pay 2027-01-15 (cancelled)")
    assert message_lines(site.body, "zh-CN")[-2].startswith("未执行：pay 2027-01-15 (已取消)")


def test_a_reminder_of_an_old_day_hides_no_new_failure(site: FlowSite) -> None:
    site.job(params=PARAMS)
    site.scheduled(broken())
    site.by_hand(success(), day="2027-01-10")
    assert (site.reminded(), site.scheduled(broken())[-1:]) == (REMINDED, FAILED)


@both_kinds
def test_closed_work_is_not_reminded_of(site: FlowSite, kind: str) -> None:
    site.job(kind=kind)
    site.scheduled(broken())
    OpenWorkStore(site.store).close("backup", None, "copied by hand", ANN)
    assert (site.reminded(), site.failing()) == ([], [])
    site.scheduled(broken())
    assert site.reminded() == REMINDED


@pytest.mark.parametrize("name", ["backup", "eu"])
def test_the_new_run_of_a_repair_counts_for_its_schedule(site: FlowSite, name: str) -> None:
    def repaired(content: str, result: Result) -> list[tuple[str, str]]:
        site.job(params=PARAMS, task={"content": content}, schedule=HOURLY if name == "backup" else None)
        repairs = StoreRepairs(site.store)
        repairs.start_repair([work["key"] for work in repairs.plan_repair()["runs"]], one_at_a_time=False, by=ANN)
        Repairer(site.store).step()
        news = site.end(result)
        assert site.task(site.last).spec.content == content
        Repairer(site.store).step()
        return news

    if name == "backup":
        site.job(params=PARAMS)
    else:
        site.job_with_schedules(name)
    site.scheduled(broken())
    assert (repaired("still wrong", broken()), site.failing()) == ([], [name])
    assert (repaired("right", success()), site.failing(), site.reminded()) == (RECOVERED, [], [])


def test_a_run_from_a_step_ends_the_failures(site: FlowSite) -> None:
    site.job(kind="workflow", params=PARAMS)
    site.scheduled(broken())
    Reruns(site.store).rerun(site.task(site.last).workflow, ["dump"], ANN)
    assert (site.end(success()), site.failing()) == (RECOVERED, [])


@both_kinds
def test_a_job_is_not_failing_if_its_day_was_done_after_the_failure(site: FlowSite, kind: str) -> None:
    site.job(kind=kind, params=PARAMS, schedule=DAILY)
    site.scheduled(broken())
    first = site.last
    (work,) = OpenWorkStore(site.store).of_jobs(["backup"])[0]["work"]
    site.by_hand(broken(), day="2027-01-15")
    site.retried(first, success())
    assert (site.failing(), site.reminded()) == ([], [])
    OpenWorkStore(site.store).allow_again("backup", work["workId"], ANN)
    assert (site.by_hand(broken(), day="2027-01-15"), site.failing()) == (FAILED, ["backup"])


def test_a_reminder_has_one_row_for_a_job_with_two_schedules_and_one_for_a_follower(site: FlowSite) -> None:
    site.job_with_schedules("eu", "us")
    site.job("export")
    site.job("report", schedule=None, after={"job": "export"})
    for task_id in site.fire():
        site.end(success() if task_id.startswith("export") else broken(), task_id)
    site.end(broken())
    assert site.reminded() == REMINDED
    assert message_lines(site.body) == [
        "dts: reminder: 2 jobs have open work or are still failing",
        "next: dts status",
        "backup: 2027-01-15 (2)",
        "report: 1 run to repeat",
    ]


def test_a_receiver_that_waits_for_three_failures_learns_of_a_lost_day(site: FlowSite) -> None:
    site.job(params=PARAMS, notify={"url": OPS, "after": 3})
    assert (site.scheduled(broken()), site.reminded()) == ([], REMINDED)
    site.service.pause_schedule("backup", ANN)
    assert site.reminded() == []


def test_a_reminder_of_work_that_a_pause_has_left_out_names_no_log(site: FlowSite) -> None:
    site.job(params=PARAMS, schedule=DAILY)
    pauses = StorePauses.on(site.service)
    pauses.pause_jobs(["backup"], "upgrade", ANN)
    site.fire()
    assert site.reminded(60) == []
    pauses.resume_jobs(["backup"], "", ANN)
    assert site.reminded() == REMINDED
    assert message_lines(site.body)[1:] == ["still open: 2027-01-15", "next: dts retry --open"]
