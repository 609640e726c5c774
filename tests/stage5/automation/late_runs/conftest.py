"""A store whose clock the test sets, with a task-manager that marks late runs and a leader that starts schedules."""

import json
from types import SimpleNamespace
from typing import Any

import fakeredis.commands_mixins.server_mixin as fake_server
import pytest

from common.clock import SystemClock
from common.domain.attempt import Attempt
from common.domain.result import Result, success
from common.domain.term import Term
from common.features.schedules.schedule import Schedule
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.store.assign import Assignment
from stage2_zk.scheduler.scans.schedules import ScheduleScan
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.late_runs.operations import StoreLateRuns
from stage5_ops.automation.late_runs.services import LateScan
from tests.stage5.automation.notifications.conftest import NotificationHarness
from tests.support.task_driver import AGENT, BOOT, EPOCH

HOOK = "https://example.com/hook"
MINUTE, HOUR = 60, 3600


class LateHarness(NotificationHarness):
    """Its clock begins at 2027-01-15T08:00:00Z. Notifications are stored, and not sent."""

    def announce(self) -> None:
        self.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 10**7)

    def looks(self, after: float = 0.0) -> None:
        """Let so many seconds pass. Then two task-managers do all checks, and decide on the notes."""
        self.now += after
        for name in ("manager-1", "manager-2"):
            self.now += 0.01
            while LateScan(self.store, name).step() == 0:
                pass
        while self.notices.step() == 0:
            pass

    def leads(self, after: float = 0.0) -> None:
        """Let so many seconds pass. Then a leader starts the runs that are due."""
        self.now += after
        ScheduleScan(self.store, Term("leader", EPOCH), SystemClock()).step()

    def finishes(self, task_id: str, result: Result | None = None) -> None:
        """Run a ready task, and let it end."""
        life, attempt = self.life, self.life.task(task_id).attempt + 1
        self.store.assign([Assignment(task_id, AGENT, BOOT)], "leader", EPOCH)
        self.store.start([Attempt(task_id, attempt)], AGENT, BOOT)
        assert life.report(task_id, result or success())[0].done

    def schedule(self, schedule_id: str = "hourly", **fields: Any) -> None:
        runs = {} if {"job", "workflow"} & fields.keys() else {"task": {"content": "true"}}
        schedule = Schedule.of({"every": "1h", "notify": HOOK} | runs | fields)
        assert self.service.put_schedule(schedule_id, schedule, "tester").answer.done
        self.looks()

    def job(self, job_id: str, **fields: Any) -> None:
        assert StoreJobs.on(self.service).put_job(job_id, Job.of(fields), "tester", admin=True).answer.done
        self.looks()

    def messages(self) -> list[dict[str, Any]]:
        """The data of the notifications about late runs, with their `type` and `url`."""
        bodies = ((one["url"], json.loads(one["body"])) for one in self.sent() if one["event"].endswith(".late"))
        return [{"type": body["type"], "url": url, **body["data"]} for url, body in bodies]

    def listed(self, *, ended: bool = False) -> list[dict[str, Any]]:
        return list(StoreLateRuns.on(self.service).late_runs(100, ended).document()["runs"])


@pytest.fixture
def harness(monkeypatch: pytest.MonkeyPatch) -> LateHarness:
    harness = LateHarness()
    monkeypatch.setattr(fake_server, "time", SimpleNamespace(time=lambda: harness.now))
    harness.announce()
    return harness
