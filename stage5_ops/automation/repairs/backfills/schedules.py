"""`dts schedule backfill`: if the days of its job count, the times of a schedule become a plan.

The other times wait in their schedule, which starts them by itself. So do those of a schedule without a job, because
it also works in stage 4, which has no repairs.
"""

from collections.abc import Sequence
from operator import attrgetter

from common.domain.errors import InvalidJob, InvalidSchedule
from common.features.schedules.documents import time_documents
from common.features.schedules.runs import PendingRun
from common.features.schedules.stage5 import Backfilled, stored_calendars
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timetable import load_zone
from common.features.schedules.timing import format_time
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.open_work.owed.expected import Expected
from stage5_ops.automation.open_work.owed.marks import times_of_series
from stage5_ops.automation.open_work.rules.definition_store import Definitions
from stage5_ops.automation.open_work.rules.pieces import Piece, scheduled_piece
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.open_work.updates import Updates
from stage5_ops.automation.repairs.backfills.documents import BackfillPlan, PlannedTime
from stage5_ops.automation.repairs.backfills.planning import BackfillPlanner, Plan
from stage5_ops.automation.repairs.backfills.warnings import Warnings
from stage5_ops.automation.repairs.execution import Execution
from stage5_ops.automation.repairs.operations import start_items
from stage5_ops.automation.repairs.store import Item, Pace
from stage5_ops.base.runs import RunRef


def backfill_schedule(
    store: TaskStore, record: StoredSchedule, period: Sequence[PendingRun], missing: Sequence[PendingRun], by: str
) -> Backfilled:
    """Start the plan for some times, if they have one. Raises InvalidSchedule and Unavailable."""
    return ScheduleBackfill(store, record, period, missing).start(by)


class ScheduleBackfill:
    """`period` has all times, and `missing` those that the schedule's history lacks."""

    def __init__(
        self, store: TaskStore, record: StoredSchedule, period: Sequence[PendingRun], missing: Sequence[PendingRun]
    ) -> None:
        self._store = store
        self._record = record
        self._period = period
        self._has_jobs = bool(record.schedule.jobs)
        states = store.run_states(map(self._run_id, missing))
        self._missing = {turn for turn in missing if states[self._run_id(turn)].status is None}
        self._pieces: dict[PendingRun, Piece] = {}
        self._turns: dict[str, PendingRun] = {}
        """By the id of its work: the time that stands for it."""
        self._plan = self._make_plan()
        self._items = {item.work_id: item for item in self._plan.items}
        self._reasons = {work["workId"]: work["reason"] for work in self._plan.left_out}
        zone = load_zone(record.schedule.timezone).info
        shown = time_documents([turn.time for turn in period], zone)
        times = {turn: self._time(turn, time["utc"], time["local"]) for turn, time in zip(period, shown, strict=True)}
        self._times = {turn: time for turn, time in times.items() if turn in self._missing or time["action"] == "run"}

    def document(self) -> BackfillPlan:
        """Return what it would start. Times that wait already are left out."""
        waiting = {turn.time for turn in self._record.due.state.waiting}
        times = [time for turn, time in self._times.items() if turn.time not in waiting and not self._is_planned(turn)]
        return BackfillPlan(times=times, warnings=self._warnings().of_failed_runs())

    def start(self, by: str) -> Backfilled:
        to_run = {turn: time for turn, time in self._times.items() if time["action"] == "run"}
        warnings = self._warnings()
        texts = [*warnings.of_failed_runs(), *warnings.of_skipped_times()]
        if not (self._has_jobs and self._pieces):
            return Backfilled(list(to_run), texts)
        run_ids = [time["runId"] for time in to_run.values() if time["runId"]]
        if not self._plan.items:
            return Backfilled([], texts, run_ids)
        repair = start_items(self._store, self._plan.items, Pace(), by)
        if not self._store.hold():
            # The caller expects the first run to exist.
            Execution(self._store, repair).advance()
        return Backfilled([], [*texts, *warnings.of_unnamed_runs(repair.repair_id)], run_ids, repair.repair_id)

    @property
    def _owner(self) -> str:
        return self._record.schedule.job or self._record.schedule_id

    def _run_id(self, turn: PendingRun) -> str:
        return turn.run_of(self._record.schedule_id)

    def _warnings(self) -> Warnings:
        return Warnings(self._store, self._record, self._period, self._times)

    def _make_plan(self) -> Plan:
        rule = Updates(self._store).rule(self._owner)
        schedule = rule.schedule(self._record.schedule_id)
        if not (rule.has_periods and schedule):
            return Plan([], [], [], {})
        for turn in self._period:
            piece = self._pieces[turn] = scheduled_piece(rule, schedule, turn.time)
            other = self._turns.get(piece.work_id)
            if other is None or (turn in self._missing and other not in self._missing):
                self._turns[piece.work_id] = turn
        self._refuse_to_merge_times(rule)
        expected = [Expected(turn.time, self._pieces[turn]) for turn in self._turns.values()]
        try:
            plan = BackfillPlanner(self._store, self._owner).plan(expected)
        except InvalidJob as error:
            raise InvalidSchedule(error.args[0]) from None
        return plan._replace(items=list(filter(self._may_run, plan.items)))

    def _refuse_to_merge_times(self, rule: Rule) -> None:
        """One run stands for all times of its period. That loses work if the command tells those times apart."""
        if rule.mode != "all" or rule.unit == "time" or not (self._has_jobs and self._missing):
            return
        piece = self._pieces[min(self._missing, key=attrgetter("time"))]
        if not piece.period.label:
            return
        schedules = times_of_series(rule, stored_calendars(self._store.redis, self._store.keys), piece)
        has_several_times = any(len(times.runs_of(piece.period.label)) > 1 for times in schedules)
        if has_several_times and Definitions(self._store, Updates(self._store).rule).reads_time(self._owner):
            english = (
                "the job {0} reads TASK_SCHEDULED_AT, but its parameters make all times of {1} one piece of work, so a "
                "backfill would run only one of them. If each time has its own work, remove its date parameter, or "
                "give it `repair: last`"
            )
            raise InvalidSchedule(phrase("backfill.merged-times", english, self._owner, piece.period.label))

    def _may_run(self, item: Item) -> bool:
        """A time that has fired before its job had records may be done. And a schedule can't retry a run."""
        is_missing = self._turns[item.work_id] in self._missing
        return is_missing or (self._has_jobs and bool(item.failed_at))

    def _is_planned(self, turn: PendingRun) -> bool:
        """Return whether an earlier request has asked for this time already."""
        piece = self._pieces.get(turn)
        why = self._reasons.get(piece.work_id) if piece else None
        return bool(why and why["code"] in ("in-repair", "due") and turn in self._missing)

    def _time(self, turn: PendingRun, utc: str, local: str) -> PlannedTime:
        time = PlannedTime(utc=utc, local=local, runId=self._run_id(turn), action="run", otherRun=None, reason="")
        piece = self._pieces.get(turn)
        if not piece:
            return time if turn in self._missing else _skipped(time, "")
        time["period"] = piece.period.label
        first = self._turns[piece.work_id]
        item = self._items.get(piece.work_id)
        if not (item or self._is_planned(first)):
            why = self._reasons.get(piece.work_id)
            return _skipped(time, why["text"] if why else "", self._plan.other_runs.get(piece.work_id))
        if first != turn:
            why_text = phrase("backfill-warning.same", "the run of {} does this work", format_time(first.time))
            return _skipped(time, why_text, self._run_id(first))
        if item and self._has_jobs and not item.as_new_run:
            time["runId"] = RunRef.parse(item.run).id
        elif item and self._has_jobs and not (item.never_ran and turn in self._missing):
            time["runId"] = ""
        return time


def _skipped(time: PlannedTime, why: str, other_run: str | None = None) -> PlannedTime:
    return {**time, "action": "skip", "otherRun": other_run, "reason": why}
