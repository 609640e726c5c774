"""Says why a time that has passed has no run."""

from typing import Any

from common.features.schedules.decision import ScheduleState
from common.features.schedules.runs import MANUAL
from common.features.schedules.timing import parse_time
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds
from stage5_ops.automation.open_work.owed.marks import Due
from stage5_ops.automation.open_work.rules.pieces import Piece, scheduled_piece, under_rule
from stage5_ops.automation.open_work.rules.rule import Rule, RuleSchedule

Owed = dict[str, Any]
"""An item for scripts/owe.lua."""


class Reasons:
    """For one update of a job. `rule` has asked for the times, and `newest` decides what starts from now on."""

    def __init__(self, store: TaskStore, rule: Rule, newest: Rule, *, is_change: bool) -> None:
        self._rule = rule
        self._newest = newest
        self._is_change = is_change
        self._is_on_hold = bool(store.hold())
        stored = store.schedules([schedule.schedule_id for schedule in newest.schedules]) if newest.schedules else []
        self._states: dict[str, ScheduleState] = {each.schedule_id: each.due.state for each in stored if each}

    def of_time(self, due: Due, *, is_backfill: bool = False) -> Owed:
        """Return the work of a time with its reason."""
        piece = scheduled_piece(self._rule, due.schedule, due.time)
        owed = self._owed(piece, due.time, has_waited=is_backfill)
        drops_late_times = due.schedule.timetable.catch_up == "none" and not is_backfill
        if drops_late_times and owed["reason"] in ("missed", "waiting"):
            return owed | {"reason": "missed", "onlyIfPaused": True}
        return owed | {"isBackfill": is_backfill}

    def of_waiting(self, piece: Piece) -> Owed:
        """Return work whose time has waited for its turn, with its reason now."""
        return self._owed(piece, int(to_seconds(piece.planned_at)), has_waited=True)

    def _owed(self, piece: Piece, time: int, *, has_waited: bool) -> Owed:
        return {"piece": piece.document(), "reason": self._reason(piece, time, has_waited=has_waited)}

    def _reason(self, piece: Piece, time: int, *, has_waited: bool) -> str:
        """The script replaces `missed` if a pause has left the time out."""
        newest = self._newest.schedule(piece.schedule_id)
        if self._is_on_hold:
            return "unknown"
        if newest and self._will_start(piece, newest, time):
            return "waiting"
        # A change drops the times that wait.
        is_dropped = (has_waited or self._waits(piece.schedule_id, time)) and self._newest != self._rule
        schedule = newest if is_dropped else self._rule.schedule(piece.schedule_id)
        if schedule and _is_paused(schedule, time):
            return "schedule-paused"
        return "schedule-changed" if self._is_change or is_dropped else "missed"

    def _will_start(self, piece: Piece, schedule: RuleSchedule, time: int) -> bool:
        state = self._states.get(schedule.schedule_id)
        if not state:
            return False
        is_unhandled = state.next is not None and state.next <= time
        # After a change, the run of this time may do another day.
        is_same = scheduled_piece(self._newest, schedule, time).work_id == under_rule(self._newest, piece).work_id
        return (is_unhandled or self._waits(schedule.schedule_id, time)) and is_same

    def _waits(self, schedule_id: str, time: int) -> bool:
        state = self._states.get(schedule_id)
        return state is not None and any(turn.time == time for turn in state.waiting if turn.how != MANUAL)


def _is_paused(schedule: RuleSchedule, time: int) -> bool:
    paused = schedule.timetable.paused
    return paused if isinstance(paused, bool) else time <= parse_time(paused)
