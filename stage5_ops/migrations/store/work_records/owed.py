"""Finds a job's marks, and the work in its gaps and in its notes of runs that did not start."""

import json
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import date
from functools import cached_property
from itertools import islice, takewhile
from typing import Any

from common.domain.errors import InvalidSchedule
from common.features.schedules.runs import BACKFILL
from common.features.schedules.stage5 import stored_calendars
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timing import parse_time
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.timestamps import to_seconds
from stage5_ops.automation.open_work.owed.followers import given_by_leader
from stage5_ops.automation.open_work.owed.marks import Times, passed_since, times_by_series
from stage5_ops.automation.open_work.owed.reasons import Owed
from stage5_ops.automation.open_work.rules.definitions import rule_schedule
from stage5_ops.automation.open_work.rules.periods import DayCount, day_at
from stage5_ops.automation.open_work.rules.pieces import Piece, scheduled_piece
from stage5_ops.automation.open_work.rules.rule import Rule, RuleSchedule
from stage5_ops.migrations.store.work_records.old_work import OldPieces, OldWork

Stored = Mapping[str, Any]
DAY = 86400
WITHOUT_CALENDAR = {"calendar": None, "workday": None, "onDayOff": None}


class OwedWork:
    """For one job. Raises Unavailable."""

    def __init__(self, store: TaskStore, pieces: OldPieces) -> None:
        self._store = store
        self._pieces = pieces
        self._rule = rule = pieces.rule
        self._calendars = stored_calendars(store.redis, store.keys)
        schedule_ids = [schedule.schedule_id for schedule in rule.schedules if rule.is_dated]
        self._schedules = list(filter(None, store.schedules(schedule_ids))) if schedule_ids else []

    @cached_property
    def marks(self) -> dict[str, Piece]:
        """For each series, the piece of the first time that the old release has not handled."""
        firsts = []
        for stored in self._schedules:
            schedule = self._rule.schedule(stored.schedule_id)
            if schedule and self._rule.counts_of(schedule) and (time := self._first_unhandled(stored, schedule)):
                firsts.append(scheduled_piece(self._rule, schedule, time))
        return {piece.series: piece for piece in sorted(firsts, key=lambda piece: piece.period.label, reverse=True)}

    def waiting_backfills(self) -> list[str]:
        """Return the members of `work:<id>:backfills`."""
        waiting = ((stored.schedule_id, turn) for stored in self._schedules for turn in stored.due.state.waiting)
        return [f"{schedule_id} {turn}" for schedule_id, turn in waiting if turn.how == BACKFILL]

    def is_provisional(self, work: OldWork, piece: Piece) -> bool:
        """Return whether a schedule will ask again for the work of this run."""
        if self._rule.mode != "all" or self._rule.unit == "time" or not self._is_still_to_come(piece):
            return False
        if work.is_due:
            return self.has_several_times(piece)
        zones = [DayCount(count.zone) for each in self._times.get(piece.series, ()) for count in each.counts]
        return bool(zones) and piece.period.day >= str(day_at(to_seconds(work.began), zones))

    def has_several_times(self, piece: Piece) -> bool:
        """Return whether the schedules have several times for the day of a piece."""
        schedules = self._times.get(piece.series, ()) if piece.period.day else ()
        times = (time for each in schedules for time in each.of_day(date.fromisoformat(piece.period.day)))
        return len(list(islice(times, 2))) > 1

    def of_gap(self, gap: Stored) -> Iterator[Owed]:
        """Yield the work of the times from `first` to `last`. A gap with `before` is a change at that time."""
        then = self._rule_then(gap["schedule"], gap["basis"])
        if "before" in gap:
            mark = self._next_piece(self._rule_then(gap["schedule"], gap["before"]), gap["first"])
        else:
            mark = self._next_piece(then, gap["first"] - 1)
        return self._passed(then, mark, gap["last"], gap["reason"])

    def of_changed_steps(self) -> Iterator[Owed]:
        """Yield the day before each mark. The old release has skipped it if the job of a step has got another day."""
        for stored in self._schedules if self._rule.step_days else ():
            schedule = self._rule.schedule(stored.schedule_id)
            if not (schedule and (first := self._first_unhandled(stored, schedule))):
                continue
            since = max(first - 2 * DAY, int(to_seconds(stored.fields["createdAt"])))
            for time in deque(takewhile(first.__gt__, schedule.timing(self._calendars).times(since)), maxlen=1):
                piece = scheduled_piece(self._rule, schedule, time)
                if not self._is_still_to_come(piece):
                    yield {"piece": piece.document(), "reason": "schedule-changed", "isBackfill": True}

    def of_note(self, note: Stored) -> Iterator[Owed]:
        """Yield the work of a follower that did not start, or of the times that a pause has left out."""
        reason = note.get("reason", "paused")
        if "member" in note:
            return self._of_follower(note, reason)
        basis = json_object(note.get("pause", {}).get("basis", "")) or {**note, "schedule": note["timetable"]}
        then = self._rule_then(note["schedule"], basis, with_present_values=True)
        return self._passed(
            then, self._next_piece(then, parse_time(note["first"]) - 1), parse_time(note["last"]), reason
        )

    @cached_property
    def _times(self) -> Mapping[str, Sequence[Times]]:
        with suppress(InvalidSchedule):
            return times_by_series(self._rule, self._calendars, self._store.now())
        return {}

    def _first_unhandled(self, stored: StoredSchedule, schedule: RuleSchedule) -> int | None:
        state = stored.due.state
        account = json_object(stored.fields.get("account", ""))
        first = state.next
        if account.get("paused") or (stored.paused and not account):
            # Before 0.23.0 there were no accounts. Nothing has run since the schedule was last written.
            first = int(account.get("passed") or to_seconds(stored.updated_at)) + 1
        with suppress(InvalidSchedule):
            first = first and schedule.timing(self._calendars).next(first - 1)
        return min(filter(None, [first, *(turn.time for turn in state.waiting if not turn.how)]), default=None)

    def _is_still_to_come(self, piece: Piece) -> bool:
        mark = self.marks.get(piece.series)
        return mark is not None and piece.period.label >= mark.period.label

    def _rule_then(self, schedule_id: str, basis: Stored, *, with_present_values: bool = False) -> Rule:
        """Return the rule with one schedule, and with the days of a basis. The `schedule` of that is JSON."""
        rule = self._rule
        document = json.loads(basis["schedule"])
        if with_present_values and (present := rule.schedule(schedule_id)):
            dates = {name: value for name, value in (document.get("params") or {}).items() if name in rule.days}
            document["params"] = present.params | dates
        schedule = rule_schedule(schedule_id, document)
        try:
            schedule.timing(self._calendars)
        except InvalidSchedule:
            schedule = rule_schedule(schedule_id, document | WITHOUT_CALENDAR)
        dates = {name: each.get("default") for name, each in basis.get("dates", {}).items() if name in rule.days}
        changes = {"schedules": (schedule,), "timezone": basis.get("zone", ""), "defaults": rule.defaults | dates}
        return rule.model_copy(update=changes)

    def _next_piece(self, then: Rule, after: float) -> Piece | None:
        (schedule,) = then.schedules
        time = schedule.timing(self._calendars).next(int(after))
        return scheduled_piece(then, schedule, time) if time and then.counts_of(schedule) else None

    def _passed(self, then: Rule, mark: Piece | None, last: float, reason: str) -> Iterator[Owed]:
        if mark is None:
            return
        (schedule,) = then.schedules
        marks = {scheduled_piece(then, schedule, last).series: mark.document()}
        for due in passed_since(then, marks, self._calendars, last).passed:
            piece = scheduled_piece(then, schedule, due.time)
            # The next update records the pieces from the marks on.
            if not self._is_still_to_come(piece):
                yield {"piece": piece.document(), "reason": reason}

    def _of_follower(self, note: Stored, reason: str) -> Iterator[Owed]:
        rule = self._rule
        ended = json.loads(note["ended"])
        given = json_object(note["given"]) if "given" in note else given_by_leader(rule, json.loads(ended["params"]))
        values = rule.values_at(to_seconds(ended["at"]), rule.zone_for(given), given)
        starter, _, name = ended["startedBy"].partition(":")
        fields = {
            "params": note.get("params") if json_object(note.get("params", "")) else json.dumps(values),
            "schedule": name if starter == "schedule" else ended.get("standsInFor", ""),
            "plannedAt": ended.get("planned") or ended["at"],
        }
        untrusted = note.get("untrusted") or json.dumps(list(given) if ended.get("untrusted") else [])
        start = {"member": note["member"], "ended": note["ended"], "given": json.dumps(given), "untrusted": untrusted}
        # A date of the follower may get any text from its leader.
        with suppress(ValueError, OverflowError):
            if piece := self._pieces.of(OldWork("open", "", fields)):
                document = {"plannedAt": fields["plannedAt"]} | piece.document()
                owed = {"piece": document, "reason": reason, "follower": start, "pausedAt": ended["at"]}
                yield owed | {"lacksValues": "given" not in note and None in given.values()}
