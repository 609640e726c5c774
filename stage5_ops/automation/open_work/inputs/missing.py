"""Finds out whether a piece of a follower has its *inputs*: the pieces of its leaders that it covers."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import date, timedelta
from functools import cache
from typing import NamedTuple, get_args

from common.domain.errors import InvalidSchedule
from common.features.schedules.stage5 import stored_calendars
from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.model import InputState, WaitsFor
from stage5_ops.automation.open_work.owed.expected import Expected, ExpectedWork, leader_days
from stage5_ops.automation.open_work.owed.followers import covering_period, follower_piece, given_by_leader, zone_of
from stage5_ops.automation.open_work.record_store import RecordStore
from stage5_ops.automation.open_work.records import SETTLED, Record
from stage5_ops.automation.open_work.rules.periods import DayCount, first_period_from, first_time_in, moved
from stage5_ops.automation.open_work.rules.pieces import Piece
from stage5_ops.automation.open_work.rules.rule import Rule

RECORDED_WITHIN = 60
"""How many seconds after its time a piece may still lack its record."""
RECHECK_INTERVAL = 900
"""Seconds between two checks of an input without a record. Only a record passes on the changes of its own inputs."""


class MissingInput(NamedTuple):
    """An input that keeps a piece from starting."""

    kind: InputState
    job: str
    period: str
    until: float = 0
    """When to look again although nothing has changed, in seconds since 1970; 0 for never."""

    def document(self) -> WaitsFor:
        return WaitsFor(jobId=self.job, period=self.period, state=self.kind)


class Inputs:
    """It remembers what it has read, so use it for one call. Raises Unavailable."""

    def __init__(self, store: TaskStore, rule_of: Callable[[str], Rule]) -> None:
        self._rule_of = rule_of
        self._records = RecordStore(store)
        self._expected = ExpectedWork(rule_of, stored_calendars(store.redis, store.keys))
        self._horizon_of = cache(self._records.horizon)
        self._now = store.now()
        self._read: dict[tuple[str, date, date], list[Record]] = {}
        self._fed: dict[tuple[str, str, str], Piece | None] = {}
        self._visited: dict[tuple[str, str], MissingInput | None] = {}

    def missing(self, rule: Rule, piece: Piece) -> MissingInput | None:
        """Return the input that keeps a piece from starting, if any. Of several, it is the one to look at first."""
        if not (rule.inputs and piece.period.day):
            return None
        key = (rule.job_id, piece.work_id)
        if key not in self._visited:
            # The first value ends a circle.
            self._visited[key] = None
            found = [
                each for job_id in rule.inputs.jobs for each in self._of_leader(rule, self._rule_of(job_id), piece)
            ]
            self._visited[key] = min(found, key=_urgency, default=None)
        return self._visited[key]

    def comes_later(self, rule: Rule, piece: Piece) -> bool:
        """Return whether the time of one of its inputs is still to come."""
        if not (rule.inputs and piece.period.day):
            return False
        expected = self._expected_on(rule, date.fromisoformat(piece.period.day))
        return any(each.time > self._now for each in expected if each.piece.work_id == piece.work_id)

    def _of_leader(self, rule: Rule, leader: Rule, piece: Piece) -> Iterator[MissingInput]:
        days = leader_days(rule, leader, date.fromisoformat(piece.period.day))
        records = [record for record in self._records_of(leader, days) if self._feeds(record.piece, rule, piece)]
        planned = self._records.planned(leader.job_id, [record.piece.work_id for record in records])
        if unfinished := [found for record in records if (found := _unfinished(record, planned))]:
            yield from unfinished
            return
        settled = [record for record in records if record.status in SETTLED]
        by_id = {record.piece.work_id: record for record in settled}
        labels = {record.piece.period.label for record in settled}
        horizon = self._horizon_of(leader.job_id)
        lacks_any = False
        for expected in (each for day in days for each in self._expected_on(leader, day)):
            time, wanted = expected
            label = wanted.period.label
            record = by_id.get(wanted.work_id)
            # With `once`, the follower can't repeat its work when the leader repeats a provisional success.
            is_too_early = record and record.fields.get("provisional") and rule.mode == "once" and time > self._now
            is_there = (record or (not time and label in labels) or label <= horizon) and not is_too_early
            if not is_there and self._feeds(wanted, rule, piece, any_values=not time):
                lacks_any = True
                yield (missing := self._not_begun(leader, expected))
                if missing.kind != "not-started":
                    return
        if not (lacks_any or any(record.status == "done" for record in settled)):
            yield MissingInput(
                "closed" if labels else "not-started", leader.job_id, min(labels or [piece.period.label])
            )

    def _feeds(self, of_leader: Piece, follower: Rule, piece: Piece, *, any_values: bool = False) -> bool:
        """Return whether some work of a leader is an input of this piece."""
        if not of_leader.period.label:
            return False
        given = given_by_leader(follower, of_leader.params)
        key = (follower.job_id, covering_period(follower, of_leader.period), repr(given))
        if key not in self._fed:
            self._fed[key] = follower_piece(follower, of_leader)
        fed = self._fed[key]
        return fed is not None and (fed.period == piece.period if any_values else fed.work_id == piece.work_id)

    def _not_begun(self, leader: Rule, expected: Expected) -> MissingInput:
        """Return an input that has no run, and that nobody owes yet."""
        time, piece = expected
        label = piece.period.label
        due = time or first_time_in(moved(label, 1), [DayCount(zone_of(leader), 0, leader.period_type)])
        if due + RECORDED_WITHIN > self._now:
            return MissingInput("later", leader.job_id, label, due + RECORDED_WITHIN)
        # A leader that is a follower has no record until one of its own inputs is done.
        above = self.missing(leader, piece)
        if above and above.kind != "closed":
            return MissingInput(above.kind, leader.job_id, label, above.until or self._now + RECHECK_INTERVAL)
        return MissingInput("not-started", leader.job_id, label)

    def _expected_on(self, rule: Rule, day: date) -> list[Expected]:
        # A schedule whose calendar is gone has no times, and reports that itself.
        with suppress(InvalidSchedule):
            return self._expected.of_day(rule, day)
        return []

    def _records_of(self, leader: Rule, days: list[date]) -> list[Record]:
        key = (leader.job_id, days[0], days[-1])
        if key not in self._read:
            # A scheduled time is in UTC, so it can be on the day before or after its own.
            margin = timedelta(days=2 if leader.unit == "time" else 0)
            count = DayCount(zone_of(leader), 0, leader.period_type)
            first = first_period_from(days[0] - margin, count)
            last = moved(first_period_from(days[-1] + margin + timedelta(days=1), count), -1)
            self._read[key] = self._records.between(leader.job_id, first, last)
        return self._read[key]


def _unfinished(record: Record, planned: set[str]) -> MissingInput | None:
    """Return an input that is being done, is about to be, or is open. So is one that will be outdated by such work."""
    piece = record.piece
    kind: InputState
    if record.running or record.status == "waiting" or (piece.work_id in planned and record.status != "closed"):
        kind = "running"
    elif record.status == "blocked":
        kind = record.waits_for["state"] if record.waits_for else "running"
    elif record.status == "done" and "inputRedone" in record.fields:
        kind = record.fields["inputRedone"]
    elif record.reason:
        kind = "open"
    else:
        return None
    # Work that nobody will start counts like work without a record.
    return None if kind in ("not-started", "closed") else MissingInput(kind, piece.job_id, piece.period.label)


def _urgency(missing: MissingInput) -> tuple[int, str, str]:
    return get_args(InputState).index(missing.kind), missing.period, missing.job
