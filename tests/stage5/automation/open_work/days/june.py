"""Jobs that have existed since May 2026, and the table of the first days of June."""

import json
from typing import Any

from common.features.schedules.timing import format_time, parse_time
from common.text.timestamps import to_ms
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.open_work.days.model import Day, DayTable, DayWork
from stage5_ops.automation.open_work.days.operations import StoreDays
from stage5_ops.automation.open_work.rules.pieces import scheduled_piece
from stage5_ops.automation.open_work.updates import Updates
from tests.stage5.automation.open_work.nights import Nights

NOW = "2026-06-04T01:30:00Z"
MAY = "2026-05-25T12:00:00.000Z"
YESTERDAY = {"day": {"type": "date", "default": "yesterday"}}


def june(day: int) -> str:
    return f"2026-06-{day:02}"


class June(Nights):
    backdates = True
    """Whether a new job has existed since May."""

    @property
    def days(self) -> StoreDays:
        return StoreDays.on(self.service)

    def put_job(self, document: dict[str, Any], *, admin: bool = True) -> None:
        is_new = not self.redis.exists(f"job:{document['jobId']}")
        super().put_job(document, admin=admin)
        if is_new and self.backdates:
            self.backdate(document["jobId"])

    def backdate(self, name: str) -> None:
        """Let a job or schedule exist since May. Its times up to now have been handled."""
        if self.redis.exists(f"job:{name}"):
            self.redis.hset(f"job:{name}", "createdAt", MAY)
        if self.redis.exists(f"schedule:{name}"):
            fields = {"createdAt": MAY, "updatedAt": MAY, "since": format_time(parse_time(MAY))}
            self.redis.hset(f"schedule:{name}", mapping=dict(fields))
        (stored,) = Updates(self.store).stored_rules([name])
        if stored.is_stored:
            rule = stored.rule.model_copy(update={"created_at": MAY})
            self.redis.hset(f"work:{name}", "rule", rule.model_dump_json(exclude_defaults=True))
        if self.redis.hexists(f"work:{name}", "since"):
            self.redis.hset(f"work:{name}", "since", MAY)

    def fire(self, name: str, day: str, how: str = "", hour: int = 2) -> str:
        """Start the run for this day, and leave no later time overdue."""
        last, following = self.redis.hmget(f"schedule:{name}", "last", "next")
        looks_at = self.redis.zscore(self.keys.schedules, name)
        run_id = super().fire(name, day, how, hour)
        self.redis.hset(f"schedule:{name}", mapping={"last": str(last), "next": str(following)})
        self.redis.zadd(self.keys.schedules, {name: looks_at or 0})
        return run_id

    def succeed(self, name: str, *days: int, hour: int = 2) -> None:
        """Let the scheduled runs of these days and their followers succeed."""
        for day in days:
            self.fire(name, june(day), hour=hour)
            self.finish_families()

    def finish_families(self) -> None:
        while self.ready():
            self.finish_all()
            Followers(self.store, "manager-1").step()

    def stop_scheduler(self, name: str, day: int) -> None:
        """Let no scheduler have handled the times from this day on."""
        midnight = f"{june(day)}T00:00:00Z"
        self.redis.hset(f"schedule:{name}", mapping={"last": format_time(parse_time(midnight) - 1), "next": midnight})
        self.redis.zadd(self.keys.schedules, {name: to_ms(midnight)})
        job_id = json.loads(str(self.redis.hget(f"schedule:{name}", "spec"))).get("job") or name
        stored = Updates(self.store).update(job_id)
        schedule = stored.rule.schedule(name)
        assert schedule
        mark = scheduled_piece(stored.rule, schedule, parse_time(midnight))
        self.redis.hset(f"work:{job_id}", "marks", json.dumps({**stored.marks, mark.series: mark.document()}))
        self.redis.zadd("works:due", {job_id: 0})

    def table(self, last: int = 3, **options: Any) -> DayTable:
        return self.days.day_table(june(last), **options)

    def cells(self, job_id: str, last: int = 3) -> list[Day]:
        """Return the cells from 1 June on."""
        return self.table(last, job_id=job_id)["jobs"][0]["days"][-last:]

    def row(self, job_id: str, last: int = 3) -> list[str]:
        """Return the state and the reason of each day from 1 June on."""
        return [" ".join(filter(None, [cell["state"], cell["reason"]])) for cell in self.cells(job_id, last)]

    def work(self, job_id: str, day: int) -> list[DayWork]:
        return self.days.day_work(job_id, june(day))

    def runs(self, job_id: str, day: int) -> list[str]:
        return [run["name"] for work in self.work(job_id, day) for run in work["runs"]]

    def names(self, **options: Any) -> list[str]:
        """Return the rows, with followers indented."""
        return [" " * row["depth"] + row["jobId"] for row in self.table(**options)["jobs"]]
