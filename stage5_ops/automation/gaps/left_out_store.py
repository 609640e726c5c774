"""The gaps of schedules, and the notes of other runs that did not start.

scripts/gaps.lua and scripts/left_out.lua write them.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any, NamedTuple

from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors
from stage5_ops.automation.open_work.keys import DATED, PAUSED, SCHEDULES
from stage5_ops.automation.open_work.model import OwnerKind, Reason


@dataclass(frozen=True, slots=True)
class LeftOutTimes:
    """The times of a schedule from `first` to `last`, by the `timetable` (JSON) that it had then."""

    schedule: str
    timetable: str
    first: str
    last: str
    zone: str = ""
    """The `timezone` that its job had then, if any."""
    pause: Mapping[str, str] | None = None
    """The author (`by`) and the `reason` of the pause, and the `basis` of its days (JSON), as far as known."""
    reason: Reason = "paused"


@dataclass(frozen=True, slots=True)
class LeftOutFollower:
    """The start of a follower, with its `member` of after:due. The other texts are JSON."""

    member: str
    ended: str
    """Its value in after:ends."""
    params: str = ""
    """All values that its run would have had."""
    given: str = ""
    """The values that its `after` gave it; '' in a note if it was never due."""
    untrusted: str = ""
    """The names of those that come from untrusted tasks."""
    pause: Mapping[str, str] | None = None
    reason: Reason = "paused"


class Note(NamedTuple):
    """A field of a job's hash of notes."""

    job_id: str
    name: str
    text: str

    def decode(self) -> LeftOutTimes | LeftOutFollower:
        values = json.loads(self.text)
        return LeftOutFollower(**values) if "member" in values else LeftOutTimes(**values)


@dataclass(frozen=True, slots=True)
class OwedRun:
    """A run that was left out. `params` is JSON. A follower has no `run_id`."""

    params: str
    planned_at: str
    run_id: str = ""
    day: str = ""
    """The day that its steps would have worked on (jobs/step_days.py)."""


@dataclass(frozen=True, slots=True)
class Owed:
    """The runs of one note. The script decides which of them are still owed."""

    kind: OwnerKind = "job"
    schedule: str = ""
    runs: Sequence[OwedRun] = ()
    dropped: int = 0
    """How many older runs exceed the limit of open work."""
    rest: str = ""
    """The first of the times that stay in the note, if it has too many for one step."""
    given: str = ""
    untrusted: str = ""
    """These two complete a LeftOutFollower."""


class PendingWork(NamedTuple):
    """What the service has to do at the time `now`, in seconds since 1970."""

    now: float
    job_ids: list[str]
    """The jobs that have gaps, or notes which can be opened."""
    schedule_ids: list[str]
    """The paused schedules that have passed a time."""


class PausedSchedule(NamedTuple):
    """A paused schedule with its `timetable` (JSON). Its times are accounted for up to `passed`."""

    schedule_id: str
    timetable: str
    passed: int


class LeftOutStore:
    """Thread-safe; raises Unavailable. Repeating a call is safe."""

    def __init__(self, store: TaskStore) -> None:
        self._redis = store.redis
        self._space = store.keys.namespace
        self._reads = Scripts(store.redis, store.keys, f"{__package__}.scripts", only_read=True)
        self._writes = Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def pending(self) -> PendingWork:
        now, job_ids, schedule_ids = self._reads.call("find_work", "", [], [])
        return PendingWork(int(now) / 1000, sorted(set(job_ids)), list(schedule_ids))

    def resumed_jobs(self) -> list[str]:
        """Return the jobs that have gaps, or notes which can be opened now."""
        return self.pending().job_ids

    def schedule_ids(self) -> list[str]:
        """Return the schedules whose days may count."""
        with redis_errors():
            return sorted(map(str, self._redis.hkeys(self._space + SCHEDULES)))

    def dated_job_ids(self) -> list[str]:
        """Return the jobs whose days count."""
        with redis_errors():
            return sorted(map(str, self._redis.hkeys(self._space + DATED)))

    def settle(self, schedule_ids: Sequence[str]) -> list[PausedSchedule]:
        """Store the gaps of these schedules. Returns the paused ones whose days count."""
        return [PausedSchedule(*row) for row in self._writes.call("settle_accounts", "", [], schedule_ids)]

    def wake_at(self, times: Mapping[str, float]) -> None:
        """Store when paused schedules pass their next time, in seconds since 1970."""
        if times:
            with redis_errors():
                self._redis.zadd(self._space + PAUSED, {name: time * 1000 for name, time in times.items()}, xx=True)

    def gaps(self, job_id: str) -> list[str]:
        """Return the gaps of a job's schedules as JSON, the oldest first."""
        with redis_errors():
            return list(map(str, self._redis.lrange(f"{self._space}work:{job_id}:gaps", 0, -1)))

    def open_gap(self, job_id: str, gap: str, owed: Owed) -> None:
        """Replace a gap by open work, unless somebody else has done that."""
        self._writes.call("open_gap", "", [], [job_id, gap, json.dumps(asdict(owed))])

    def doubt(self, job_id: str) -> list[str]:
        """Mark the work that was not done in the restored backup. Returns the ids of the runs that must not start."""
        return list(self._writes.call("doubt_work", "", [], [job_id]))

    def notes(self, job_id: str) -> list[Note]:
        with redis_errors():
            found: dict[Any, Any] = self._redis.hgetall(f"{self._space}work:{job_id}:left-out")
        return [Note(job_id, name, text) for name, text in sorted(found.items())]

    def open(self, note: Note, owed: Owed) -> None:
        """Replace a note by open work, unless it has changed, or it is from a pause and its job is paused again."""
        self._writes.call("open_left_out", "", [], [*note, json.dumps(asdict(owed))])

    def follower(self, job_id: str, work_id: str) -> LeftOutFollower | None:
        """Return the start of a follower that this open work stands for, if it does."""
        with redis_errors():
            texts = self._redis.hmget(f"{self._space}work:{job_id}", f"open:{work_id}", f"undone:{work_id}")
        record = json.loads(texts[0] or texts[1] or "{}")
        return LeftOutFollower(**record["follower"]) if "follower" in record else None
