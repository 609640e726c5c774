"""The scripts of a restored store start nothing until it is resumed, and commands say why."""

from pathlib import Path

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.attempt import Attempt
from common.domain.ids import IdGenerator
from common.domain.status import Answer, Status
from common.features.audit.entry import AuditQuery
from common.features.schedules.store import ScheduleChange
from common.service.store_service import StoreService
from common.store.assign import Assignment
from common.store.tasks import TaskStore
from stage5_ops.automation.notifications.store import NotificationStore, Outcome, notification
from stage5_ops.hosting.backup.store.hold import HoldControl
from tests.stage5.hosting.backup.helpers import driver_on, dts, dts_json
from tests.support.servers import RedisProcess
from tests.support.task_driver import AGENT, BOOT


@pytest.fixture
def held(source: RedisProcess, target: RedisProcess, file: Path) -> TaskStore:
    """A restored store, in which tasks, a schedule and a notification are due. An agent has a lease."""
    driver = driver_on(source.client())
    driver.reach(Status.SUCCESS, task_id="old")
    driver.scheduled(task_id="assigned")
    driver.submit("waits")
    dts("schedule", "add", "nightly", "true", "--cron", "0 3 * * *", "--redis-url", source.url)
    due = notification("https://hooks.invalid/", "t", {"type": "task.failed"})
    NotificationStore(driver.store).notice("", Outcome((), {"n": due}), "tester")
    source.client().zadd("schedules:next", {"nightly": 1})
    source.client().zadd("tasks:SUCCESS", {"old": 1})
    source.client().set("scheduler:epoch", 1_800_000_000_000_000)
    dts("backup", file, "--redis-url", source.url)
    dts("restore", file, "--redis-url", target.url)
    return driver_on(target.client()).store


def test_nothing_starts_until_the_resume(held: TaskStore, target: RedisProcess) -> None:
    def started() -> dict[str, bool]:
        (schedule,) = held.schedules(["nightly"])
        assert schedule
        change = ScheduleChange("nightly", schedule.due.revision, "skip")
        found = {
            "ready": bool(held.ready_tasks()),
            "due": bool(held.due_schedules("leader")[2]),
            "fire": held.act_on_schedules([change], "leader", 1)[0].answer is Answer.OK,
            "start": held.start([Attempt("assigned", 1)], AGENT, BOOT)[0][0] is Answer.OK,
            "assign": held.assign([Assignment("waits", AGENT, BOOT)], "leader", 1)[0][0] is Answer.OK,
            "deliver": bool(NotificationStore(held).deliver(10, 60, "manager")),
            "purge": bool(held.purge("leader")),
        }
        dts("submit", "true", "--redis-url", target.url)
        return found | {"claim": bool(held.claim(AGENT, BOOT, 1))}

    assert [verb for verb, done in started().items() if done] == []
    dts("resume", "--redis-url", target.url)
    assert [verb for verb, done in started().items() if not done] == []


@pytest.mark.long
def test_commands_say_why_nothing_starts(held: TaskStore, target: RedisProcess) -> None:
    there, service = ("--redis-url", target.url), StoreService(held, IdGenerator(SystemClock()))
    asked = [("submit", "true"), ("get", "waits", "--explain")]
    assert all("until `dts server resume`" in dts(*words, *there) for words in asked)
    assert service.overview()["hold"]["complete"]
    dts("resume", *there)
    assert not any("resume" in dts(*words, *there) for words in asked)
    assert service.overview()["hold"] is None


@pytest.mark.long
def test_restore_and_resume_are_audited_once(held: TaskStore, target: RedisProcess) -> None:
    assert [dts_json("resume", "--redis-url", target.url)["resumed"] for _ in range(2)] == [True, False]
    entries, _ = held.audit_page(AuditQuery(verb="system"))
    assert [(one["verb"], one["via"]) for one in entries] == [("system.resume", "cli"), ("system.restore", "cli")]
    assert all(one["user"] for one in entries)


@pytest.mark.long
def test_a_system_without_a_scheduler_needs_none_after_a_restore(
    source: RedisProcess, target: RedisProcess, file: Path
) -> None:
    driver_on(source.client()).submit()
    dts("backup", file, "--redis-url", source.url)
    dts("restore", file, "--redis-url", target.url)
    store = TaskStore(target.client())
    assert not store.led()
    dts("resume", "--redis-url", target.url)
    assert not store.led()


@pytest.mark.long
def test_restore_and_resume_name_the_old_agents_that_tasks_wait_for(
    source: RedisProcess, target: RedisProcess, file: Path
) -> None:
    driver = driver_on(source.client())
    for task_id in ("waits", "runs-again"):
        driver.reach(Status.RUNNING, task_id=task_id)
    source.client().hset("task:waits", mapping={"onAgentLost": "wait", "waitUntil": "2100-01-01T00:00:00.000Z"})
    dts("backup", file, "--redis-url", source.url)
    for command in (("restore", file), ("resume",)):
        assert f"1 task will wait for the agent {AGENT}" in dts(*command, "--redis-url", target.url)
    dts("agent", "lost", AGENT, "--yes", "--redis-url", target.url)
    assert target.client().hexists("task:waits", "declaredLostBy")


def test_the_start_gate_refuses_an_assigned_task_until_the_resume(redis: Redis) -> None:
    driver = driver_on(redis)
    hold, attempts = HoldControl(driver.store), [Attempt(driver.scheduled(), 1)]
    hold.begin_restore("first", "2026-01-01T00:00:00.000Z")
    hold.end_restore("first", led=True)
    assert driver.store.start(attempts, AGENT, BOOT)[0][0] is Answer.STALE_STATE
    hold.resume()
    assert driver.store.start(attempts, AGENT, BOOT)[0][0] is Answer.OK


def test_a_replaced_restore_cannot_mark_the_store_as_complete(redis: Redis) -> None:
    hold = HoldControl(TaskStore(redis))
    for restore_id in ("first", "second"):
        hold.begin_restore(restore_id, "2026-01-01T00:00:00.000Z")
    assert (hold.end_restore("first", led=True), hold.resume()) == (Answer.CONFLICT, Answer.STALE_STATE)
    assert (hold.end_restore("second", led=True), hold.resume()) == (Answer.OK, Answer.OK)


def test_no_restore_begins_after_another_has_finished(redis: Redis) -> None:
    hold = HoldControl(TaskStore(redis))
    hold.begin_restore("first", "2026-01-01T00:00:00.000Z")
    hold.end_restore("first", led=True)
    assert hold.begin_restore("second", "2026-01-01T00:00:00.000Z") is Answer.CONFLICT
