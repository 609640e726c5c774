"""Reads what the table of days is made from."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NotRequired, TypedDict

from common.features.schedules.decision import ON_TIME
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.model import OwnerKind

ROWS_PER_SCRIPT = 5
"""A row usually has 20 records, and never more than 3,400."""

Record = Mapping[str, Any]
"""A record of open, done or closed work, or of an unfinished run (automation/open_work/scripts/open_work.lua)."""


class StoredTimes(TypedDict):
    """A schedule. `timetable`, `params` and `paused` are JSON, and the others are as in its hash."""

    id: str
    timetable: str
    params: str
    catchUp: NotRequired[str]
    jitter: NotRequired[int]
    paused: str
    waiting: str
    isStuck: bool
    createdAt: str
    updatedAt: str
    since: str
    last: str
    next: str


class DueStart(TypedDict):
    """A follower's run that is about to start. `ended` is its value in after:ends."""

    ended: str
    isStuck: bool


class StoredRow(TypedDict):
    """A job, or a schedule without one. Lua writes an empty list as an empty object."""

    kind: OwnerKind
    createdAt: str
    rules: Mapping[str, Any]
    """See stage5_ops/automation/open_work/scripts/work_rules.lua."""
    zone: NotRequired[str | None]
    after: NotRequired[Mapping[str, Any] | None]
    defaults: Mapping[str, Any]
    daysSince: NotRequired[str]
    """Since when each of its days gets a record."""
    droppedUntil: float
    """Up to which time records may have been dropped, in ms since 1970."""
    older: int
    """How many records of open work are too old to be in `records`."""
    records: Mapping[str, str]
    """JSON, by fields like `done:<work id>`."""
    running: Sequence[Record]
    notes: Sequence[str]
    """Those of left_out_store.py."""
    gaps: Sequence[str]
    """Those of gap.py, also if they are not stored yet."""
    dueStarts: Sequence[DueStart]
    schedules: Sequence[StoredTimes]


@dataclass(frozen=True, slots=True)
class Index:
    """The jobs whose days count."""

    leaders: Mapping[str, str]
    """Each of them, with the job that it follows, or ''."""
    schedules: Mapping[str, Sequence[str]]
    """By their job."""
    owing: frozenset[str]
    """The jobs that have open work."""
    failed: frozenset[str]
    """Those of `owing` with work that a repair takes by itself."""
    overdue: frozenset[str]
    """The jobs with a time that no scheduler has handled."""


class DayStore:
    """Thread-safe; raises Unavailable. It does not check who may see a job."""

    def __init__(self, store: TaskStore) -> None:
        self._reads = Scripts(store.redis, store.keys, f"{__package__}.scripts", only_read=True)

    def index(self) -> Index:
        found = json.loads(self._reads.call("list_rows", "", [], [int(ON_TIME * 1000)]))
        jobs = _as_dict(found["schedules"])
        schedules: dict[str, list[str]] = {}
        for schedule_id, job_id in jobs.items():
            schedules.setdefault(job_id, []).append(schedule_id)
        overdue = frozenset(jobs[schedule_id] for schedule_id in found["overdue"] if schedule_id in jobs)
        return Index(
            _as_dict(found["dated"]), schedules, frozenset(found["owing"]), frozenset(found["failed"]), overdue
        )

    def rows(self, job_ids: Sequence[str], index: Index, since: float) -> dict[str, StoredRow]:
        """Return these jobs with their records from `since` on, in seconds since 1970."""
        asked = [{"id": job_id, "schedules": sorted(index.schedules.get(job_id, ()))} for job_id in job_ids]
        found = []
        for first in range(0, len(asked), ROWS_PER_SCRIPT):
            batch = json.dumps(asked[first : first + ROWS_PER_SCRIPT])
            found += json.loads(self._reads.call("read_rows", "", [], [int(since * 1000), batch]))
        return dict(zip(job_ids, found, strict=True))

    def runs_of(self, job_id: str, work_ids: Sequence[str], since: float) -> list[Record]:
        """Return the runs of this work from `since` on that are still in Redis, the oldest first."""
        wanted = json.dumps(dict.fromkeys(work_ids, True))
        return list(json.loads(self._reads.call("runs_of_work", "", [], [job_id, int(since * 1000), wanted])))


def _as_dict(fields_and_values: Sequence[str]) -> dict[str, str]:
    items = iter(fields_and_values)
    return dict(zip(items, items, strict=True))
