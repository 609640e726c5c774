"""Each receiver's last message about a job is true, and a job that keeps failing is not forgotten."""

import json
from dataclasses import replace
from types import SimpleNamespace
from typing import Any, cast

import pytest

from common.clock import Clock, SystemClock
from common.domain.result import Reason, Result, failure, success
from common.domain.term import Term
from common.features.schedules.schedule import Schedule
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.features.workflows.operations import StoreWorkflows
from stage2_zk.scheduler.scans.schedules import ScheduleScan
from stage5_ops.access.secrets.keys import SecretKeys
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.notifications.delivery.lines import message_lines
from stage5_ops.automation.notifications.failing import reminders
from stage5_ops.automation.notifications.failing.reminders import ReminderTimer
from stage5_ops.automation.notifications.failing.rule import DAY
from stage5_ops.automation.notifications.store import NotificationStore
from stage5_ops.hosting.backup.store.hold import HoldControl
from stage5_ops.system.problems.operations import StoreProblems
from tests.stage5.automation.approvals.conftest import ANN, Store, steps
from tests.stage5.automation.notifications.conftest import NotificationHarness
from tests.stage5.automation.notifications.receiver import WebhookReceiver
from tests.stage5.projects import add_projects, member

pytestmark = pytest.mark.long

OPS = "http://127.0.0.1:9/ops"
TEAM = "http://127.0.0.1:9/team"
FAILED = [("failed", OPS)]
RECOVERED = [("recovered", OPS)]
REMINDED = [("failing", OPS)]
HOURLY = {"cron": "0 * * * *", "overlap": "allow"}
both_kinds = pytest.mark.parametrize("kind", ["task", "workflow"])


def broken(line: str = "no disk", code: int = 1) -> Result:
    return replace(failure(Reason.EXIT_CODE, f"exit code {code}", exit_code=code), output=line)


class Site(Store):
    """Its methods return the event and the URL of each new message. `body` is that of the last one."""

    def __init__(self, harness: NotificationHarness) -> None:
        super().__init__(harness.redis)
        self.harness = harness
        self.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 10**8)
        self._read: set[str] = set()

    def job(self, name: str = "backup", kind: str = "task", notify: Any = OPS, **fields: Any) -> None:
        work = {"content": "x"} if kind == "task" else steps(dump={})
        self.put(name, **{kind: work, "notify": notify, "schedule": HOURLY, **fields})

    def fire(self) -> list[str]:
        """Let the next hour come, and return the tasks that wait then."""
        self.harness.now += 3600 - self.harness.now % 3600
        while not ScheduleScan(self.store, Term("scheduler-1", 1), SystemClock()).step():
            pass
        return self.ready()

    def end(self, result: Result, *task_ids: str) -> list[tuple[str, str]]:
        for task_id in task_ids or self.ready():
            self.harness.now += 1
            self.ends(self.run(task_id), result)
            self.last = task_id
        return self.news()

    def scheduled(self, result: Result) -> list[tuple[str, str]]:
        return self.end(result, *self.fire())

    def by_hand(self, result: Result, **params: Any) -> list[tuple[str, str]]:
        self.start("backup", **params)
        return self.end(result)

    def retried(self, task_id: str, result: Result) -> list[tuple[str, str]]:
        self.harness.now += 1
        if workflow_id := self.task(task_id).workflow:
            StoreWorkflows.on(self.service).retry_workflow(workflow_id, ANN)
        else:
            self.store.retry([task_id], ANN)
        return self.end(result)

    def reminded(self, after: float = DAY) -> list[tuple[str, str]]:
        self.harness.now += after
        for manager in ("m1", "m2"):
            ReminderTimer(self.store, SystemClock(), manager).check()
        return self.news()

    def news(self) -> list[tuple[str, str]]:
        self.harness.notices.step()
        new = [sent for sent in self.harness.sent() if sent["id"] not in self._read]
        for sent in new:
            self._read.add(sent["id"])
            self.body = json.loads(sent["body"])
        return [(sent["event"].partition(".")[2], sent["url"]) for sent in new]

    def failing(self) -> list[str]:
        return [job["name"] for job in StoreProblems(self.store).failing_jobs()]

    def set_secret(self, sealed: str, *jobs: str) -> None:
        self.redis.hset(SecretKeys(self.keys).secrets, "chat", json.dumps({"sealed": sealed, "jobs": jobs}))


@pytest.fixture
def site(harness: NotificationHarness) -> Site:
    return Site(harness)


@both_kinds
def test_a_success_by_hand_ends_the_failures_of_the_schedule(site: Site, kind: str) -> None:
    site.job(kind=kind)
    assert (site.scheduled(broken()), site.scheduled(broken()), site.failing()) == (FAILED, [], ["backup"])
    assert (site.by_hand(success()), site.failing()) == (RECOVERED, [])
    assert site.scheduled(broken()) == FAILED


def test_a_job_without_a_schedule_reports_each_failed_run_and_sends_no_reminder(site: Site) -> None:
    site.job(schedule=None)
    assert site.by_hand(broken()) == site.by_hand(broken()) == FAILED
    assert (site.reminded(), site.failing()) == ([], ["backup"])
    assert (site.by_hand(success()), site.by_hand(success())) == (RECOVERED, [])


@both_kinds
def test_messages_begin_with_the_title_of_the_job_as_plain_text(site: Site, kind: str) -> None:
    site.job(kind=kind, title="每日对账 @all")
    site.scheduled(broken())
    assert site.body["data"]["jobTitle"] == "每日对账 @all"
    assert message_lines(site.body)[0] == "dts: schedule 每日对账 @\u200ball (backup) failed"
    site.reminded()
    assert "每日对账 @\u200ball (backup) is still failing" in message_lines(site.body)[0]
    site.by_hand(success())
    assert message_lines(site.body)[0] == "dts: run 每日对账 @\u200ball (backup #2) works again"


def test_a_receiver_is_known_by_its_address(site: Site) -> None:
    site.job()
    site.scheduled(broken())
    site.job(notify=[TEAM, OPS])
    assert site.scheduled(broken()) == [("failed", TEAM)]
    assert "127.0.0.1" not in str(site.redis.hget("job:backup", "notified"))
    site.job(notify=TEAM)
    assert site.scheduled(success()) == [("recovered", TEAM)]
    site.job()
    assert site.scheduled(success()) == RECOVERED


def test_a_corrected_url_gets_the_results_of_retries(site: Site) -> None:
    site.job(notify=TEAM)
    site.scheduled(broken())
    site.job()
    assert site.retried(site.last, broken()) == FAILED
    assert site.retried(site.last, success()) == [("recovered", TEAM), *RECOVERED]


def test_a_corrected_url_does_not_wait_for_the_next_run(site: Site) -> None:
    site.job(notify=TEAM)
    site.scheduled(broken())
    site.job()
    assert (site.reminded(60), site.scheduled(broken()), site.scheduled(success())) == (REMINDED, [], RECOVERED)


def test_a_corrected_url_gets_the_warning(site: Site) -> None:
    for url, count in ((TEAM, 1), (OPS, 1), (OPS, 0)):
        site.job(notify=url)
        assert site.scheduled(success().warn("lost", "a file")) == [("warning", url)] * count


@both_kinds
def test_runs_by_hand_neither_hide_nor_repeat_the_warning_of_a_schedule(site: Site, kind: str) -> None:
    site.job(kind=kind)
    warned = success().warn("lost", "a file")
    assert site.by_hand(warned) == [("warning", OPS)]
    assert site.scheduled(warned) == [("warning", OPS)]
    assert site.by_hand(success()) == []
    site.job(kind=kind, description="edited")
    assert site.scheduled(warned) == []
    assert site.by_hand(warned) == [("warning", OPS)]


def test_a_changed_secret_gets_the_failure_and_its_end(site: Site) -> None:
    site.set_secret("one", "backup")
    site.job(notify="secret:chat")
    assert (len(site.scheduled(broken())), site.scheduled(broken())) == (1, [])
    site.set_secret("two", "backup")
    assert site.scheduled(broken()) == [("failed", "secret:chat")]
    site.set_secret("three", "backup")
    assert (site.scheduled(success()), site.scheduled(success())) == ([("recovered", "secret:chat")], [])


@both_kinds
def test_the_retry_of_an_old_run_does_not_end_newer_failures(site: Site, kind: str) -> None:
    site.job(kind=kind)
    site.scheduled(broken())
    old = site.last
    site.scheduled(broken())
    assert (site.retried(old, success()), site.failing()) == ([], ["backup"])
    assert site.scheduled(success()) == RECOVERED


@pytest.mark.parametrize("schedule", [HOURLY, None])
def test_an_old_run_that_fails_late_is_reported_alone(site: Site, schedule: Any) -> None:
    site.job(schedule=schedule)
    old, new = (site.fire()[-1] if schedule else site.start("backup") for _ in range(2))
    assert (site.end(success(), new), site.end(broken(), old)) == ([], FAILED)
    assert {"dts: run backup #1 failed", "the newest run: succeeded"} < set(message_lines(site.body))
    assert (site.reminded(), site.retried(old, success())) == ([], RECOVERED)


@both_kinds
def test_a_retry_is_reported_if_it_fails_for_a_new_reason(site: Site, kind: str) -> None:
    site.job(kind=kind)
    site.scheduled(broken("02:00:01 no disk"))
    assert site.retried(site.last, broken("09:13:44 no disk")) == []
    assert site.retried(site.last, broken("no password")) == FAILED


@both_kinds
def test_changing_errors_do_not_flood_a_chat(site: Site, kind: str) -> None:
    site.job(kind=kind)
    assert [len(site.scheduled(broken(word))) for word in ("ant", "bee", "cat")] == [1, 0, 0]
    assert [len(site.scheduled(broken(code=code))) for code in (2, 1, 3, 4)] == [1, 0, 1, 0]


def test_a_receiver_gets_one_reminder_a_day_for_all_its_jobs(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reminders, "MOST_NAMED", 3)
    for name in ("backup", "paused", "removed", "report", "sync"):
        site.job(name)
    site.job("patient", notify={"url": OPS, "after": 2})
    site.job("unheard", notify=None)
    site.service.put_schedule("plain", Schedule.of({**HOURLY, "task": {"content": "x"}, "notify": OPS}), ANN)
    site.scheduled(broken())
    site.service.pause_schedule("paused", ANN)
    site.jobs.delete_job("removed", ANN)
    assert site.failing() == ["backup", "patient", "plain", "report", "sync", "unheard"]
    assert (site.reminded(DAY - 60), site.reminded(60)) == ([], REMINDED)
    assert message_lines(site.body) == [
        "dts: reminder: 4 jobs are still failing",
        "next: dts status",
        *(f"{name}: 1 run to repeat" for name in ("backup", "plain", "report")),
        "other jobs: + 1",
    ]
    site.job("unheard")
    assert (site.reminded(DAY - 60), site.reminded(60)) == ([], REMINDED)


def test_a_reminder_names_only_the_jobs_that_may_use_its_secret(site: Site) -> None:
    site.set_secret("one", "*")
    for name in ("backup", "report"):
        site.job(name, notify="secret:chat")
    site.scheduled(broken())
    site.set_secret("one", "report")
    site.reminded()
    assert message_lines(site.body)[::4] == ["dts: reminder: job report is still failing", "log: dts logs 'report#1'"]
    assert site.harness.sent()[-1]["job"] == "report"


def test_neither_a_cancel_nor_another_schedule_hides_a_failure(site: Site) -> None:
    site.job()
    for name in ("eu", "us"):
        site.service.put_schedule(name, Schedule.of({**HOURLY, "job": "backup"}), ANN)
    own, eu, us = site.fire()
    assert (site.end(broken(), own, eu), site.end(success(), us)) == (FAILED * 2, [])
    for _ in range(4):
        site.store.cancel(site.fire(), ANN)
        assert site.failing() == ["backup", "eu"]


@pytest.mark.parametrize("owner", ["job", "schedule"])
def test_the_counts_of_an_earlier_release_go_on(site: Site, owner: str) -> None:
    if owner == "job":
        site.job()
    else:
        site.service.put_schedule("backup", Schedule.of({**HOURLY, "task": {"content": "x"}, "notify": OPS}), ANN)
    site.scheduled(broken())
    old = site.last
    site.scheduled(broken())
    for key in (f"{owner}:backup", f"task:{old}", f"task:{site.last}"):
        site.redis.hdel(key, "notified")
    site.redis.hset("schedule:backup", "failing", "2 reported")
    assert (site.retried(old, success()), site.scheduled(broken())) == ([], [])
    assert (site.scheduled(success()), site.body["data"]["failures"]) == (RECOVERED, 3)


def test_a_program_that_refuses_reminders_gets_its_other_messages(site: Site, receiver: WebhookReceiver) -> None:
    site.job(notify=receiver.url)
    site.scheduled(broken())
    site.harness.notifies()
    site.reminded()
    site.by_hand(success())
    receiver.status = 500
    site.harness.notifies()
    assert [body["type"] for body in receiver.said] == ["task.failed", "schedule.failing", "task.recovered"]


def test_a_failing_job_leaves_no_work_between_two_checks(site: Site) -> None:
    site.job(notify=None)
    site.scheduled(broken())
    timer = ReminderTimer(site.store, cast(Clock, SimpleNamespace(time=lambda: site.harness.now)), "m1")
    for seconds, has_work in ((0, True), (800, False), (100, True)):
        site.harness.now += seconds
        timer.step()
        assert NotificationStore(site.store).any_work() == has_work
        site.news()


def test_projects_that_share_a_receiver_see_only_their_own_jobs(site: Site) -> None:
    add_projects(site.store, "shop")
    for name in ("backup", "shop-backup"):
        site.job(name)
    own, of_shop = site.fire()
    site.end(broken(), own)
    site.redis.hset(site.keys.agent_projects, "agent-1", json.dumps({"owner": "shop"}))
    site.redis.hset(site.keys.agent("agent-1"), "joined", 1)
    site.end(broken(), of_shop)
    assert site.reminded() == REMINDED * 2
    assert (site.body["data"]["project"], site.body["data"]["count"]) == ("shop", 1)
    for project, name in (("default", "backup"), ("shop", "shop-backup")):
        seen = StoreProblems.on(member(site.service, **{project: "viewer"})).failing_jobs()
        assert [job["name"] for job in seen] == [name]


def test_the_receiver_of_a_step_is_reminded_while_that_step_fails(site: Site) -> None:
    site.put("backup", workflow=steps(a={"notify": TEAM}, b={"notify": OPS, "shards": 2}), schedule=HOURLY)
    good, *bad = site.fire()
    assert (site.end(success(), good), site.end(broken(), *bad), site.reminded(60)) == ([], FAILED * 2, [])
    assert (site.reminded(), site.body["data"]["count"]) == (REMINDED, 1)
    assert (site.by_hand(success()), site.reminded()) == (RECOVERED * 2, [])


def test_an_operators_run_does_not_reach_the_receiver_that_an_admin_adds(site: Site) -> None:
    site.jobs.put_job("backup", Job.of({"task": {"content": "x"}, "notify": TEAM}), ANN)
    site.start("backup")
    site.job()
    assert site.end(broken()) == [("failed", TEAM)]


def test_a_retry_that_waits_or_is_cancelled_ends_no_failure(site: Site) -> None:
    site.job()
    site.service.put_schedule("plain", Schedule.of({**HOURLY, "task": {"content": "x"}, "notify": OPS}), ANN)
    site.scheduled(success())
    runs = site.fire()
    site.end(broken())
    for change in (site.store.retry, site.store.cancel):
        change(runs, ANN)
        assert (site.failing(), site.reminded()) == (["backup", "plain"], REMINDED)


def test_the_first_failure_after_a_restore_is_reported_again(site: Site) -> None:
    site.job()
    assert site.scheduled(broken()) == FAILED
    site.harness.now += 60
    site.redis.hset(site.keys.restore_hold, "backupAt", "2000-01-01T00:00:00.000Z")
    HoldControl(site.store).resume()
    assert (site.scheduled(broken()), site.scheduled(broken())) == (FAILED, [])
