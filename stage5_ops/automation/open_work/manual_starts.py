"""Finds work that a person's start may repeat, although the record of its own piece doesn't say so."""

from dataclasses import replace

from common.features.schedules.stage5 import stored_calendars
from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.owed.other_values import series_asking
from stage5_ops.automation.open_work.record_store import RecordStore
from stage5_ops.automation.open_work.records import Record
from stage5_ops.automation.open_work.rules.pieces import Piece
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.open_work.rules.rule_store import RuleStore


def with_same_values(store: TaskStore, piece: Piece) -> Piece:
    """Return the piece of a run that has had exactly these values, or else this one. Raises Unavailable.

    The two differ if a default was changed between them.
    """
    for record in _of_period(store, piece):
        if record.piece.params == piece.params and record.status in ("done", "running", "closed"):
            return replace(record.piece, planned_at=piece.planned_at, schedule_id=piece.schedule_id)
    return piece


def scheduled_success(store: TaskStore, rule: Rule, piece: Piece) -> Record | None:
    """Return what a schedule has done on that day with values of its own, if the person has chosen none.

    Then nobody has said that the defaults make it other work. Raises Unavailable.
    """
    if not (rule.schedules and rule.keys) or set(piece.chosen).difference(rule.days):
        return None
    done = [record for record in _of_period(store, piece) if record.status == "done"]
    asking = series_asking(rule, piece.period, stored_calendars(store.redis, store.keys)) if done else set()
    if piece.series in asking:
        return None
    return next((record for record in done if record.piece.series in asking), None)


def state_as_step(store: TaskStore, piece: Piece) -> dict[str, object]:
    """Return for the gate if a workflow that runs the job has this day closed, or unknown since a restore.

    Raises Unavailable.
    """
    records = RecordStore(store)
    day = piece.period.day
    for user in workflows_around(store, piece.job_id) if day else ():
        for record in records.between(user, day, day):
            if not _agree(record.piece, piece):
                continue
            if record.status == "closed" and record.closing:
                return {"outerState": "closed", "outerNote": record.closing["note"]}
            # A run that was interrupted has left records for its steps.
            if record.status == "unknown" and (record.fields.get("doubtedAt") or not record.run()):
                return {"outerState": "unknown"}
    return {}


def workflows_around(store: TaskStore, job_id: str) -> list[str]:
    """Return the jobs and schedules that run this job as a step, and don't follow it."""
    users = RecordStore(store).users(job_id)
    rules = [stored.rule for stored in RuleStore(store).read(users)] if users else []
    return [rule.job_id for rule in rules if {job_id, *users}.isdisjoint(rule.leaders)]


def _of_period(store: TaskStore, piece: Piece) -> list[Record]:
    label = piece.period.label
    records = RecordStore(store).between(piece.job_id, label, label) if label else []
    return [record for record in records if record.piece.period == piece.period]


def _agree(outer: Piece, inner: Piece) -> bool:
    """The workflow for one region says nothing about another."""
    return all(inner.params.get(name, value) == value for name, value in outer.params.items())
