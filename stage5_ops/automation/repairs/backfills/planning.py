"""Chooses the work of a range that a backfill runs. The planner of repairs decides how. It writes nothing."""

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from common.domain.errors import InvalidJob
from common.features.stage5.teams.scope import scope
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from common.text.timestamps import from_seconds
from stage5_ops.automation.open_work.inputs.missing import Inputs
from stage5_ops.automation.open_work.manual_starts import state_as_step, workflows_around
from stage5_ops.automation.open_work.model import unknown_cause
from stage5_ops.automation.open_work.owed.expected import Expected
from stage5_ops.automation.open_work.owed.followers import zone_of
from stage5_ops.automation.open_work.record_store import RecordStore
from stage5_ops.automation.open_work.records import Record
from stage5_ops.automation.open_work.rules.periods import DayCount, first_time_in
from stage5_ops.automation.open_work.rules.pieces import Piece
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.automation.open_work.updates import Updates
from stage5_ops.automation.repairs.documents import LeftOutWork, PlannedWork, RepairReason
from stage5_ops.automation.repairs.planning import Planner, Wanted
from stage5_ops.automation.repairs.reasons import reason
from stage5_ops.automation.repairs.store import Item

MOST_OPEN_TIMES = 1000
"""How many open records a job keeps if each of its scheduled times is work of its own (records.lua)."""
_MAY_BE_DONE = ("done", "outdated", "unknown")


class Plan(NamedTuple):
    """`runs` and `items` have the same work, in the order in which it starts."""

    runs: list[PlannedWork]
    items: list[Item]
    left_out: list[LeftOutWork]
    other_runs: dict[str, str]
    """By the id of left-out work: the name of the run that has done it, or is doing it."""


class BackfillPlanner:
    """For one call of the current caller, who may see the job. Raises Unavailable."""

    def __init__(self, store: TaskStore, job_id: str, *, again: bool = False) -> None:
        Updates(store).catch_up([job_id])
        self._store = store
        self._work = OpenWorkStore(store, scope())
        self._records = RecordStore(store)
        self._inputs = Inputs(store, self._work.rule)
        self._again = again
        self._now = store.now()
        self._horizon = self._records.horizon(job_id)
        self._is_step = bool(workflows_around(store, job_id))
        self.rule_of = self._work.rule
        self.rule = self._work.rule(job_id)

    def plan(self, expected: Sequence[Expected], *, followers: bool = True) -> Plan:
        """Plan these different pieces of the job. Raises InvalidJob if the job can't keep records of so many."""
        pieces = [self._with_time(each) for each in expected]
        stored = self._records.of_job(self.rule.job_id, (piece.work_id for piece in pieces))
        self._check_room(len(pieces) - len(stored))
        wanted = []
        left_out = []
        other_runs = {}
        for each, piece, record in zip(expected, pieces, self._records_of(pieces, stored), strict=True):
            if why := self._why_left_out(each, record):
                left_out.append(_left_out(piece, why))
                if other := record.running_run or record.run("success"):
                    other_runs[piece.work_id] = other["name"]
            else:
                wanted.append(self._wanted(piece, record))
        plan, items = Planner(self._store).plan_pieces(wanted, followers=followers)
        left_out = sorted([*left_out, *plan["leftOut"]], key=lambda work: work["period"])
        return Plan(plan["runs"], items, left_out, other_runs)

    def _check_room(self, new_records: int) -> None:
        if self.rule.unit != "time" or not new_records:
            return
        (open_records,) = self._work.open_counts([self.rule.job_id], all_reasons=True)
        if open_records + new_records > MOST_OPEN_TIMES:
            english = (
                "{} keeps track of at most {} open times, and would have {}. "
                "Backfill a shorter range, or first repair or close its open work"
            )
            most = f"{MOST_OPEN_TIMES:,}"
            count = f"{open_records + new_records:,}"
            raise InvalidJob(phrase("backfills.many-times", english, self.rule.job_id, most, count))

    def _due_at(self, expected: Expected) -> float:
        """Work that no schedule asks for is due at the start of its period."""
        count = DayCount(zone_of(self.rule), 0, self.rule.period_type)
        return expected.time or first_time_in(expected.piece.period.label, [count])

    def _with_time(self, expected: Expected) -> Piece:
        piece = expected.piece
        return piece if piece.planned_at else replace(piece, planned_at=from_seconds(self._due_at(expected)))

    def _records_of(self, pieces: Sequence[Piece], stored: Sequence[Record]) -> list[Record]:
        """Return a record for each piece, also for those without a stored one."""
        by_id = {record.piece.work_id: record for record in stored}
        records = [by_id.get(piece.work_id) or self._new_record(piece) for piece in pieces]
        undone = [record.piece for record in records if record.fields["state"] not in ("done", "closed")]
        successes = self._records.other_successes(self.rule, undone)
        marked = []
        for record in records:
            others = successes.get(record.piece.work_id, ())
            if record.fields.get("owed"):
                # Work that a schedule has asked for is certainly other work.
                others = [other for other in others if not other.fields.get("owed")]
            marked.append(replace(record, other_success=others[0]) if others else record)
        return marked

    def _new_record(self, piece: Piece) -> Record:
        is_forgotten = piece.period.label <= self._horizon
        state = {"state": "unknown" if is_forgotten else "missed", "isForgotten": is_forgotten}
        return Record(piece.document() | state | {"decidedAt": from_seconds(self._now)})

    def _why_left_out(self, expected: Expected, record: Record) -> RepairReason | None:
        if running := record.running_run:
            return reason("running", running["name"])
        if why := self._why_settled(record):
            return why
        if self._due_at(expected) > self._now:
            return reason("early")
        if missing := self._inputs.missing(self.rule, expected.piece):
            return reason("lacks-input", f"{missing.job} {missing.period}")
        if record.status in ("blocked", "waiting"):
            return reason("blocked" if record.status == "blocked" else "due")
        if record.reason == "cancelled" and not self._again:
            return reason("cancelled")
        return None

    def _why_settled(self, record: Record) -> RepairReason | None:
        """Return why work needs no run, or might be done twice."""
        state = record.fields["state"]
        as_step = state_as_step(self._store, record.piece) if self._is_step and state != "done" else {}
        if state == "closed" or as_step.get("outerState") == "closed":
            return reason("closed", record.closing["note"] if record.closing else str(as_step["outerNote"]))
        if self._again:
            return None
        if state == "done" and (success := record.run("success")):
            return reason("done", success["name"])
        if record.fields.get("isForgotten"):
            return reason("unknown", phrase("backfills.forgotten", "it is older than the records of its job's work"))
        if state == "unknown" or record.other_success or as_step:
            return reason("unknown", unknown_cause(self._work.open_work(record)))
        return reason("outdated") if state == "outdated" and self.rule.mode == "once" else None

    def _wanted(self, piece: Piece, record: Record) -> Wanted:
        fields = record.fields
        may_be_done = fields["state"] in _MAY_BE_DONE
        has_run = ("run" in fields or may_be_done) and not fields.get("isForgotten")
        is_repeat = self._again and (may_be_done or record.other_success is not None)
        # With `once`, the steps that a failed run has done must not run again.
        starts_afresh = may_be_done or (self._again and self.rule.mode != "once")
        if starts_afresh or "run" not in fields:
            dropped = ("run", "canRetry", "cause", "partlyDoneBy") if starts_afresh else ()
            fields = {name: value for name, value in fields.items() if name not in dropped} | piece.document()
        return Wanted(Record(fields), record.fields["decidedAt"] if has_run else "", is_repeat)


def _left_out(piece: Piece, why: RepairReason) -> LeftOutWork:
    return LeftOutWork(
        jobId=piece.job_id,
        workId=piece.work_id,
        leftOutByPause=False,
        params=dict(piece.params),
        plannedAt=piece.planned_at,
        run=None,
        number=None,
        period=piece.period.label,
        reason=why,
    )
