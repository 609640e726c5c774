"""Which failures and successes are reported."""

from typing import Any

import pytest

from common.clock import SystemClock
from common.domain.result import Reason, failure, success
from common.domain.term import Term
from common.features.schedules.schedule import Schedule
from common.features.upgrades.versions import STAGE_5_FEATURES
from common.features.workflows.workflow import Workflow
from stage2_zk.scheduler.scans.schedules import ScheduleScan
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from tests.stage5.automation.notifications.conftest import NotificationHarness
from tests.stage5.automation.notifications.receiver import WebhookReceiver, receiving

pytestmark = pytest.mark.long

HOOK: dict[str, Any] = {"url": "https://example.com/hook"}


def events(harness: NotificationHarness) -> list[tuple[str, str]]:
    """Decide on what has ended, without sending anything."""
    while harness.notices.step() == 0:
        pass
    return [(one["event"], one["about"]) for one in harness.sent()]


def scheduled(harness: NotificationHarness, hour: int = 0) -> str:
    """Return the id of a run that the schedule `job` starts by itself."""
    harness.service.put_schedule("job", Schedule.of({"cron": "0 * * * *", "task": {"content": "true"}}), "tester")
    return f"job.20270115T{hour:02}0000Z"


def test_the_third_failure_in_a_row_and_the_first_success_after_it_are_reported(harness: NotificationHarness) -> None:
    runs = [scheduled(harness, hour) for hour in range(7)]
    for run, well in zip(runs, [False, True, False, False, False, False, True], strict=True):
        harness.ends(run, well=well, notify=HOOK | {"after": 3})
    assert events(harness) == [("task.failed", runs[4]), ("task.recovered", runs[6])]
    assert '"failures": 3' in harness.sent()[0]["body"]


def test_after_hides_no_failure_of_a_run_that_a_person_starts(harness: NotificationHarness) -> None:
    runs = ["alone", f"{scheduled(harness)}.run"]
    for run in runs:
        harness.ends(run, notify=HOOK | {"after": 2})
    harness.ends("quiet", notify=HOOK | {"on": ["missed"]})
    assert events(harness) == [("task.failed", run) for run in runs]


def test_a_failure_mended_by_a_retry_sends_nothing(harness: NotificationHarness) -> None:
    harness.ends("job", retries=1, retry_delay=0, notify=HOOK)
    harness.store.promote("leader")
    life = harness.life
    life.claim("job")
    life.report("job", success())
    assert events(harness) == []


def test_the_runs_of_a_schedule_count_together(harness: NotificationHarness) -> None:
    schedule = {"cron": "0 * * * *", "task": {"content": "true"}, "notify": HOOK}
    harness.service.put_schedule("hourly", Schedule.of(schedule), "tester")
    life = harness.life
    for number, well in enumerate([False, False, True]):
        started = harness.service.run_schedule("hourly", "tester", harness.now + number).document
        assert started
        life.claim(started["taskId"])
        life.report(started["taskId"], success() if well else failure(Reason.EXIT_CODE, "no", exit_code=1))
    assert [event for event, _ in events(harness)] == ["task.failed", "task.recovered"]
    assert '"failures": 2' in harness.sent()[1]["body"]


def test_a_missed_run_is_reported(harness: NotificationHarness) -> None:
    schedule = {"cron": "0 * * * *", "catchUp": "none", "task": {"content": "true"}, "notify": HOOK}
    harness.service.put_schedule("hourly", Schedule.of(schedule), "tester")
    # No scheduler leads until 11:00, whose run is not late.
    harness.now += 3 * 3600
    while not ScheduleScan(harness.store, Term("scheduler-1", 1), SystemClock()).step():
        pass
    assert events(harness) == [("schedule.missed", "hourly")]
    assert '"count": 2' in harness.sent()[0]["body"]


def test_a_missed_run_of_a_job_goes_to_the_receivers_of_its_task(harness: NotificationHarness) -> None:
    harness.store.announce("scheduler s1", STAGE_5_FEATURES, 600)
    job = {"schedule": {"cron": "0 * * * *", "catchUp": "none"}, "task": {"content": "true", "notify": HOOK}}
    StoreJobs.on(harness.service).put_job("hourly", Job.of(job), "tester")
    harness.now += 3 * 3600
    while not ScheduleScan(harness.store, Term("scheduler-1", 1), SystemClock()).step():
        pass
    assert events(harness) == [("schedule.missed", "hourly")]


def test_times_that_a_jump_of_the_clock_skips_go_only_to_a_schedules_own_receivers(
    harness: NotificationHarness,
) -> None:
    def pass_hours(hours: int) -> None:
        harness.now += hours * 3600
        while not ScheduleScan(harness.store, Term("scheduler-1", 1), SystemClock()).step():
            pass

    harness.set(notify_url=HOOK["url"])
    harness.store.announce_and_watch_clock("scheduler s1", STAGE_5_FEATURES, 600)
    schedule = {"cron": "0 * * * *", "catchUp": "none", "task": {"content": "true"}}
    harness.service.put_schedule("plain", Schedule.of(schedule), "tester")
    harness.service.put_schedule("own", Schedule.of(schedule | {"notify": HOOK}), "tester")
    pass_hours(72)
    assert events(harness) == [("schedule.missed", "own")]
    pass_hours(3)
    assert ("schedule.missed", "plain") in events(harness)


def test_a_workflow_is_reported_once_as_a_whole(harness: NotificationHarness) -> None:
    tasks = {
        "build": {"content": "make"},
        "lint": {"content": "lint"},
        "test": {"content": "make test", "needs": ["build"]},
    }
    harness.service.submit_workflow("release", Workflow.of({"tasks": tasks, "notify": HOOK}), "tester")
    life = harness.life
    for task in life.store.claim("agent-1", "boot-1", 10) or ():
        life.report(task.task_id, failure(Reason.EXIT_CODE, "no", exit_code=2))
    assert events(harness) == []
    harness.store.promote("leader")
    assert events(harness) == [("workflow.failed", "release")]
    harness.now += 60
    harness.service.retry_workflow("release", "tester")
    for _ in range(2):
        harness.store.promote("leader")
        for task in life.store.claim("agent-1", "boot-1", 10) or ():
            life.report(task.task_id, success())
    assert events(harness) == [("workflow.failed", "release"), ("workflow.recovered", "release")]


def test_the_default_receiver_is_for_all_that_has_no_own(harness: NotificationHarness) -> None:
    with receiving() as everything, receiving() as own:
        harness.set(notify_url=everything.url)
        harness.ends("plain")
        harness.ends("special", notify={"url": own.url})
        harness.notifies()
        assert [one["data"]["taskId"] for one in everything.said] == ["plain"]
        assert [one["data"]["taskId"] for one in own.said] == ["special"]
    # It may be a secret.
    assert everything.url not in str(harness.sent())


def test_a_task_without_notify_leaves_no_note(harness: NotificationHarness) -> None:
    harness.ends("plain")
    assert harness.redis.keys("notification*") == []
    assert "linked" not in harness.redis.hgetall("task:plain")


def test_a_note_that_cant_be_read_does_not_stop_the_others(
    harness: NotificationHarness, receiver: WebhookReceiver
) -> None:
    harness.redis.rpush("notifications:ended", "", "{", '{"taskId": "x"}')
    harness.ends("job", notify={"url": receiver.url})
    harness.notifies()
    assert len(receiver.got) == 1


def test_old_failures_are_not_reported_when_the_first_task_manager_starts(harness: NotificationHarness) -> None:
    harness.ends("old", notify=HOOK)
    harness.now += 2 * 86_400
    harness.ends("new", notify=HOOK)
    assert events(harness) == [("task.failed", "new")]
