"""The morning after some bad nights, with a daily payout to repair."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from redis import Redis

from common.domain.term import Term
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from stage2_zk.scheduler.scans.schedules import ScheduleScan
from stage5_ops.automation.open_work.services import OwedWorkScan
from stage5_ops.automation.repairs.services import Repairer
from tests.stage5.access.trust.office import PLAIN
from tests.stage5.automation.jobs.flows.nesting import Nesting
from tests.stage5.automation.jobs.random_runs.clock import DAY, MovedClock
from tests.support.store_invariants import assert_consistent

both_shapes = pytest.mark.parametrize("shape", [{"task": PLAIN}, {"workflow": {"tasks": {"a": PLAIN}}}], ids=list("tw"))
DATED = {"day": {"type": "date", "default": "today"}}


class Morning(Nesting):
    def __init__(self, redis: Redis, folder: Path) -> None:
        self.clock = MovedClock(redis)
        self.clock.advance(10)
        super().__init__(redis, folder)
        self.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 365 * DAY)

    def daily(self, job: str, overlap: str = "skip", **fields: Any) -> None:
        fields = fields or {"task": PLAIN}
        self.put("root", f"jobs/{job}", params=DATED, schedule={"cron": "0 0 * * *", "overlap": overlap}, **fields)

    def follower(self, job: str, leader: str, when: str = "success") -> None:
        after = {"job": leader, "when": when, "params": {"day": {"from": "day"}}}
        self.put("root", f"jobs/{job}", task=PLAIN, params=DATED, after=after)

    def scan(self, seconds: int = DAY) -> None:
        self.clock.advance(seconds)
        ScheduleScan(self.store, Term("leader", 1), self.clock).step()

    def bad_nights(self, count: int) -> None:
        for _ in range(count):
            self.scan()
            self.work(ok=False)

    def work(self, *, ok: bool = True) -> list[str]:
        """Let a new task-manager take a step, and run all that is ready. Returns the jobs with their days."""
        self.step()
        done = []
        for task_id in self.backend.ready():
            job = self.get(f"tasks/{task_id}")["job"]
            done.append(f"{job['jobId']} {job['params']['day'][-1]}")
            self.given(task_id, fails=not ok)
        return done

    def rounds(self) -> list[list[str]]:
        return list(iter(self.work, []))

    def step(self) -> None:
        Repairer(self.store).step()
        self.settle()
        Repairer(self.store).step()

    def plan(self, who: str = "ann", **selection: Any) -> Any:
        return self.do(who, "POST", "repairs/plan", **{"jobs": [], **selection})

    def left_out(self, **selection: Any) -> list[str]:
        return [work["reason"]["code"] for work in self.plan(**selection)["leftOut"]]

    def repair(self, shown: Any = None, who: str = "ann", **options: Any) -> str:
        keys = [work["key"] for work in shown or self.plan(who)["runs"]]
        return str(self.do(who, "POST", "repairs", work=keys, **options)["repairId"])

    def states(self, repair: str) -> list[str]:
        self.step()
        items = self.get(f"repairs/{repair}")["items"]
        return [item["reason"]["code"] if item["reason"] else item["state"] for item in items]


def pause(morning: Morning, *jobs: str, nights: int = 1, **times: str) -> str:
    pause_id = morning.do("ann", "POST", "pauses", jobs=jobs, reason="upgrade", **times)["pauseId"]
    for _ in range(nights):
        morning.scan()
        morning.rounds()
    return str(pause_id)


def resume(morning: Morning, pause_id: str) -> Any:
    return morning.do("ann", "POST", "pauses/resume", pauseId=pause_id)["leftOut"]


def owed(morning: Morning) -> list[str]:
    OwedWorkScan(morning.store).step()
    rows = morning.get("open-work")["jobs"]
    return sorted(f"{row['jobId']} {work['days'][0][9:16]}" for row in rows for work in row["work"])


@pytest.fixture
def morning(redis: Redis, tmp_path: Path) -> Iterator[Morning]:
    found = Morning(redis, tmp_path)
    found.daily("pay")
    yield found
    found.api.close()
    redis.delete("test-clock")
    assert_consistent(redis, found.backend.keys)
