"""Divides the work of a job with several schedules into one row for each of them.

A follower gets the rows of the job that it follows, as far as the values that it takes from there differ.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from stage5_ops.automation.open_work.days.columns import Params
from stage5_ops.automation.open_work.days.model import OTHER_WORK, DayWork, OtherSuccess, ScheduleDays
from stage5_ops.automation.open_work.days.row import Row, are_alike, cell_of, comparable, without_record
from stage5_ops.automation.open_work.days.times import ScheduleTimes


@dataclass(slots=True)
class _Source:
    """What asks for the work of one row: a schedule of the job, or some rows of the job that it follows."""

    values: dict[str, Any]
    schedule_ids: list[str] = field(default_factory=list)
    times: list[ScheduleTimes] = field(default_factory=list)
    leader_rows: list[str] = field(default_factory=list)


class ScheduleRows:
    """The rows of one job, by the ids of their schedules. There are none if a single row says it all."""

    def __init__(self, row: Row) -> None:
        self._row = row
        self._leader = ScheduleRows(row.leader) if row.leader else None
        own = [_Source(times.columns.steady_values, [times.schedule_id], [times]) for times in row.schedules]
        self.sources: dict[str, _Source] = {source.schedule_ids[0]: source for source in (*own, *self._followed())}
        self._differing = _differing([source.values for source in self.sources.values()])

    def listed(self, days: Sequence[str]) -> list[ScheduleDays]:
        """Return the rows with their cells. The one for other work is left out while it is empty."""
        if len(self.sources) < 2:
            return []
        work = {day: self.work_of(day) for day in days}
        rows = []
        for schedule_id, params in (self._labels() | {OTHER_WORK: {}}).items():
            cells = [cell_of(day, work[day][schedule_id]) for day in days]
            if schedule_id != OTHER_WORK or any(cell["count"] for cell in cells):
                rows.append(ScheduleDays(scheduleId=schedule_id, params=params, days=cells))
        # In another order than its leader's, it would be easy to read the wrong region.
        above = [row["scheduleId"] for row in self._leader.listed(days)] if self._leader else []
        places = {schedule_id: place for place, schedule_id in enumerate(above) if schedule_id != OTHER_WORK}
        rows.sort(key=lambda row: not any(cell["notDone"] for cell in row["days"]))
        return sorted(rows, key=lambda row: places.get(row["scheduleId"], len(above)))

    def work_of(self, day: str) -> dict[str, list[DayWork]]:
        """Return the work of a day for each row, like `Row.work_of`."""
        if len(self.sources) < 2:
            return {}
        # Each row finds out for itself whether it waits for its leader.
        pieces = [work for work in self._row.found_work(day) if work["reason"] != "leader"]
        found: dict[str, list[DayWork]] = {schedule_id: [] for schedule_id in (*self.sources, OTHER_WORK)}
        for work in pieces:
            found[self._row_of(work, day)].append(work)
        of_leader = self._leader.work_of(day) if self._leader else {}
        rows = {}
        for schedule_id, source in self.sources.items():
            own = found[schedule_id] or self._shared(source, pieces, day)
            followed = self._leader_work(source, of_leader, day)
            waiting = self._row.waiting_work(day, own, followed or [])
            rows[schedule_id] = self._row.explained(day, [*own, *waiting], source.times, followed)
        other = found[OTHER_WORK]
        # Otherwise, the single row that follows has counted the other work of its leader.
        if sum(bool(source.leader_rows) for source in self.sources.values()) > 1:
            other += self._row.waiting_work(day, other, of_leader[OTHER_WORK])
        empty = without_record("before-job" if self._row.is_before_job(day) else "no-time", count=0)
        rows[OTHER_WORK] = self._row.explained(day, other, [], None) if other else [empty]
        return rows

    def other_successes(self, work: DayWork, day: str) -> list[OtherSuccess]:
        """Return the manual runs that have done the day of some open work with values that no schedule asks for."""
        once = self._row.stored["rules"].get("once")
        if once or not self._row.stored["rules"]["days"]:
            return []
        pieces = self.work_of(day).get(OTHER_WORK) or self._row.found_work(day)
        manual = [other for other in pieces if other["runs"] and "scheduleId" not in other]
        successes = []
        for other in manual:
            names = _differing([work["params"], other["params"]])
            if other["state"] in ("done", "done-twice") and work["params"] and names:
                params = {name: other["params"].get(name, "") for name in names}
                successes.append(OtherSuccess(run=other["runs"][0], params=params))
        return successes

    def _followed(self) -> list[_Source]:
        """Return one source for each set of values that the job gets from the rows of its leader."""
        if not self._leader:
            return []
        given = (self._row.stored.get("after") or {}).get("params") or {}
        taken = {name: value.get("from") for name, value in given.items() if isinstance(value, dict)}
        sources: dict[str, _Source] = {}
        for schedule_id, theirs in self._leader.sources.items():
            values = {name: theirs.values[there] for name, there in taken.items() if there in theirs.values}
            source = sources.setdefault(repr(values), _Source(values))
            source.schedule_ids += theirs.schedule_ids
            source.leader_rows.append(schedule_id)
        return list(sources.values())

    def _leader_work(self, source: _Source, of_leader: dict[str, list[DayWork]], day: str) -> list[DayWork] | None:
        if not source.leader_rows:
            return None
        follows_all = self._leader and len(source.leader_rows) == len(self._leader.sources)
        if follows_all:
            return self._row.leader_work(day)
        return [work for schedule_id in source.leader_rows for work in of_leader[schedule_id]]

    def _row_of(self, work: DayWork, day: str) -> str:
        """Return the row whose work this is. Its values come first, because a schedule can be changed or renamed."""
        asking = [key for key, source in self.sources.items() if work.get("scheduleId") in source.schedule_ids]
        if asking and self._fits(work, self.sources[asking[0]]):
            return asking[0]
        fitting = [key for key, source in self.sources.items() if self._fits(work, source)]
        if fitting[1:]:
            # For example, one schedule is for weekdays and the other for weekends.
            fitting.sort(key=lambda key: self._why_empty(self.sources[key], day) == {"no-time"})
        return next(iter([*fitting, *asking]), OTHER_WORK)

    def _shared(self, source: _Source, pieces: Sequence[DayWork], day: str) -> list[DayWork]:
        """Return the work of other rows that this one has asked for too. Its record names only one schedule."""
        alike = [work for work in pieces if self._fits(work, source)] if self._row.counts_whole(day) else []
        return alike if alike and self._why_empty(source, day) & {"not-recorded", "no-catch-up"} else []

    def _fits(self, work: DayWork, source: _Source) -> bool:
        # With `once`, only those parameters say which work a run does.
        once = self._row.stored["rules"].get("once")
        params = {name: value for name, value in work["params"].items() if not once or name in once}
        names = [name for name in self._differing if not once or name in once]
        is_same = all(comparable(params.get(name)) == comparable(source.values.get(name)) for name in names)
        return is_same and are_alike(params, source.values)

    @staticmethod
    def _why_empty(source: _Source, day: str) -> set[str]:
        return {times.why_empty(day) for times in source.times}

    def _labels(self) -> dict[str, dict[str, Any]]:
        """Return the values that tell each row from all others, or none."""
        labels = {
            key: {name: source.values[name] for name in self._differing if comparable(source.values.get(name))}
            for key, source in self.sources.items()
        }
        uses = Counter(map(repr, labels.values()))
        return {key: label if uses[repr(label)] == 1 else {} for key, label in labels.items()}


def _differing(all_values: Sequence[Params]) -> list[str]:
    """Return the names of the parameters that don't have the same value everywhere."""
    names = sorted({name for values in all_values for name in values})
    return [name for name in names if len({repr(comparable(values.get(name))) for values in all_values}) > 1]
