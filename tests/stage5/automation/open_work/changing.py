"""Jobs that are changed while a clock goes on by the hour. Each story begins on 15 January 2027 at midnight."""

from types import SimpleNamespace
from typing import Any

import fakeredis.commands_mixins.server_mixin as fake_server
import pytest

from common.clock import SystemClock
from common.domain.term import Term
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.text.timestamps import to_seconds
from stage2_zk.scheduler.scans.schedules import ScheduleScan
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.notifications.delivery.lines import translated_body
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.open_work.nights import DAY, Nights
from tests.support.servers import FakeRedisServer

TODAY = "2027-01-15"
MIDNIGHT = to_seconds(f"{TODAY}T00:00:00.000Z")
TASK = {"content": "./pay"}
REGIONS = DAY | {"region": {"default": "eu"}}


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


def new_office(monkeypatch: pytest.MonkeyPatch) -> Office:
    clock = SimpleNamespace(now=MIDNIGHT + 1)
    monkeypatch.setattr(fake_server, "time", SimpleNamespace(time=lambda: clock.now))
    return Office(clock)
