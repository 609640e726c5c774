"""Jobs whose schedules fire only when a test says so."""

import json
from dataclasses import replace
from typing import Any
from unittest.mock import patch

import pytest

from common.domain.errors import AlreadyDone
from common.domain.result import Reason, failure
from common.features.schedules.admission import scheduled_run
from common.features.schedules.decision import Decision, MissedRange
from common.features.schedules.runs import PendingRun
from common.features.schedules.store import ScheduleChange
from common.features.schedules.timing import format_time
from common.features.stage5.jobs.once import obstacle_of
from common.text.timestamps import to_seconds
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.open_work.model import OpenWork, WorkState
from stage5_ops.automation.open_work.operations import StoreOpenWork
from stage5_ops.automation.open_work.rules.pieces import scheduled_piece
from stage5_ops.automation.open_work.services import OwedWorkScan
from stage5_ops.automation.open_work.updates import Updates
from stage5_ops.automation.pauses.operations import StorePauses
from tests.stage5.automation.jobs.flows.stepped import ANN, Flows

NIGHTLY = {"cron": "0 2 * * *", "timezone": "UTC", "overlap": "allow"}
DAY = {"day": {"type": "date", "default": "today"}}
SAME_DAY = {"day": {"from": "day"}}
MONDAY = "2026-06-01"
TUESDAY = "2026-06-02"


class Nights(Flows):
    @property
    def operations(self) -> StoreOpenWork:
        return StoreOpenWork.on(self.service)

    @property
    def pauses(self) -> StorePauses:
        return StorePauses.on(self.service)

    def nightly(self, job_id: str, **fields: Any) -> None:
        task = {} if "workflow" in fields else {"task": {"content": "./work"}}
        self.put_job({"jobId": job_id, "schedule": NIGHTLY, **task, **fields})

    def skip_to(self, name: str, time: int) -> None:
        """Let a schedule wait for this time, and owe none before it."""
        self.redis.hset(f"schedule:{name}", mapping={"last": format_time(time - 1), "next": format_time(time)})

    def record_times(self, name: str, first: int, last: int) -> None:
        """Record the work of a schedule's times from `first` to `last`, as if the clock were just past them."""
        (schedule,) = self.store.schedules([name])
        assert schedule
        job_id = schedule.schedule.job or name
        stored = Updates(self.store).stored_rules([job_id])[0]
        if not (stored.rule.is_dated and (times := stored.rule.schedule(name))):
            return
        mark = scheduled_piece(stored.rule, times, first)
        self.redis.hset(f"work:{job_id}", "marks", json.dumps({mark.series: mark.document()}))
        with patch.object(self.store, "now", return_value=last + 1):
            Updates(self.store).update(job_id)
        self.redis.hset(f"work:{job_id}", "marks", json.dumps(stored.marks))

    def fire(self, name: str, day: str, how: str = "", hour: int = 2) -> str:
        """Start the run of a schedule for this day."""
        turn = PendingRun(int(to_seconds(f"{day}T{hour:02}:00:00.000Z")), how)
        self.skip_to(name, turn.time)
        (stored,) = self.store.schedules([name])
        assert stored
        run = turn, scheduled_run(self.store, stored.schedule, stored.due, turn)
        decision = Decision(turn.time, turn.time + 60, turn.time + 60, due=[turn])
        change = ScheduleChange(name, stored.due.revisions, stored.schedule.overlap, stored.due.next, decision, run=run)
        self.store.act_on_schedules([change], "leader")
        if not how:
            self.record_times(name, turn.time, turn.time)
        return turn.run_of(name)

    def fail(self, name: str, day: str) -> str:
        run_id = self.fire(name, day)
        self.finish(run_id, ok=False)
        return run_id

    def fail_with(self, task_id: str, output: str) -> None:
        """Let a task that is ready print this, and exit with the code 3."""
        assert task_id in self.ready()
        result = replace(failure(Reason.EXIT_CODE, "exit code 3", exit_code=3), output=output)
        self.backend.ends(self.backend.run(task_id), result, output)
        self.settle()

    def leave_out(self, name: str, day: str) -> None:
        """Pause a job, and let its time of this day pass."""
        self.pauses.pause_jobs([name], "upgrade", "ann")
        self.fire(name, day)

    def miss(self, name: str, first: str, last: str) -> None:
        """Let the nights of these days pass without a scheduler."""
        start, end = (int(to_seconds(f"{day}T02:00:00.000Z")) for day in (first, last))
        self.skip_to(name, start)
        (stored,) = self.store.schedules([name])
        assert stored
        decision = Decision(end, end + 60, end + 60, MissedRange(start, end, (end - start) // 86_400 + 1, "away"))
        change = ScheduleChange(name, stored.due.revisions, stored.schedule.overlap, stored.due.next, decision)
        self.store.act_on_schedules([change], "leader")
        self.record_times(name, start, end)

    def follower(self, job_id: str, leader: str, given: dict[str, Any], **fields: Any) -> None:
        after = {"job": leader, "params": given, "when": fields.pop("when", "success")}
        self.put_job({"jobId": job_id, "task": {"content": "./work"}, "after": after, **fields})

    def undone(self) -> list[str]:
        """Return all work that is not done, with its reason."""
        OwedWorkScan(self.store).step()
        rows = self.operations.open_work(all_reasons=True)["jobs"]
        return sorted(" ".join([work["jobId"], *work["days"], work["reason"]]) for row in rows for work in row["work"])

    def follow(self) -> str:
        Followers(self.store, "manager-1").step()
        (run_id,) = self.ready()
        return run_id

    def open(self) -> list[OpenWork]:
        return [work for row in self.operations.open_work()["jobs"] for work in row["work"]]

    def owed(self) -> list[str]:
        return [" ".join([work["jobId"], *work["days"]]) for work in self.open()]

    def again(self, job_id: str, **params: Any) -> str:
        """Insist on work that the gate refuses."""
        with pytest.raises(AlreadyDone) as refusal:
            self.run(job_id, **params)
        self.operations.allow_again(job_id, obstacle_of(refusal.value).work_id, ANN)
        return self.run(job_id, **params)

    def state(self, task_id: str) -> WorkState:
        return self.operations.done_by([f"task:{task_id}"])[f"task:{task_id}"]

    def done_by(self, task_id: str) -> str:
        run = self.state(task_id)["doneBy"]
        return run["name"] if run else ""
