"""A store and a leader with a clock that the test sets."""

from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import fakeredis.commands_mixins.server_mixin as fake_server
import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.ids import IdGenerator
from common.domain.result import success
from common.domain.status import Answer
from common.domain.term import Term
from common.features.schedules.schedule import Schedule
from common.features.schedules.timing import parse_time
from common.service.store_service import StoreService
from common.store.assign import Assignment
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.doctor.history.schedule_times import check_schedule_times, read_schedules
from stage2_zk.scheduler.scans.schedules import ScheduleScan
from tests.support.servers import FakeRedisServer

HOURLY = {"cron": "0 * * * *", "task": {"content": "true"}}


class ScheduleHarness:
    """A store on 1 March 2027 whose clock the test sets, and a leader that runs its scan on request."""

    def __init__(self, redis: Redis) -> None:
        self.redis, self.now = redis, float(parse_time("2027-03-01T00:00Z"))
        self.store = TaskStore(redis, Keys())
        self.service = StoreService(self.store, IdGenerator(SystemClock()))
        self.elect(1)

    def elect(self, epoch: int) -> None:
        self.epoch = epoch
        self.leader = ScheduleScan(self.store, Term(f"scheduler-{epoch}", epoch), SystemClock())

    def at(self, clock: str) -> None:
        """Set the time, without a scan."""
        self.now = float(parse_time(f"2027-03-01T{clock}Z"))

    def all_due(self, clock: str = "") -> None:
        """Run the leader's scan until it has nothing left to do."""
        if clock:
            self.at(clock)
        while not self.leader.step():
            pass

    def put(self, **fields: Any) -> None:
        assert self.service.put_schedule("job", Schedule.of(HOURLY | fields), "tester").answer is Answer.OK

    def ends(self, clock: str) -> None:
        """End the run of that time."""
        task_id = f"job.20270301T{clock.replace(':', '')}00Z"
        assert Leases(self.redis, Keys()).take("agent-1", "b", 600, {"slots": 4})
        ((answer, attempt),) = self.store.assign([Assignment(task_id, "agent-1", "b")], "leader", self.epoch)
        assert answer is Answer.OK
        self.store.start([Attempt(task_id, attempt)], "agent-1", "b")
        self.store.report(
            [
                FinishedAttempt(
                    Attempt(task_id, attempt, "agent-1", "b"),
                    success(),
                    LogChunk(Attempt(task_id, attempt, "agent-1", "b"), 0, ""),
                )
            ],
            "agent-1",
        )

    def became(self) -> dict[str, list[str]]:
        """Return the times by outcome, as HH:MM. Several missed times are shown as a range."""
        found: dict[str, list[str]] = {}
        for entry in self.store.schedule_history("job"):
            if "outcome" in entry:
                span = "-".join(str(entry[name])[11:16] for name in ("time", "until") if name in entry)
                found.setdefault(entry["outcome"], []).append(span)
        return found

    def breaches(self) -> list[str]:
        """Return the findings of `dts doctor --history` about schedules."""
        found = (
            check_schedule_times(plan, now=self.now, quiet=FaultPeriods())
            for plan in read_schedules(self.redis, Keys())
        )
        return [violation.seen for part in found for violation in part]

    def next(self) -> str:
        found = self.service.schedule("job")
        assert found
        return str(found["next"][0]["utc"])[11:16] if found["next"] else ""


@pytest.fixture
def harness(monkeypatch: pytest.MonkeyPatch) -> Iterator[ScheduleHarness]:
    harness = ScheduleHarness(FakeRedisServer().client())
    monkeypatch.setattr(fake_server, "time", SimpleNamespace(time=lambda: harness.now))
    yield harness
    assert harness.breaches() == []
