"""Brings the rule and the records of a job up to date.

The scripts that change a definition or pass a time only note that in `works:due`. Anybody may then do the update, at
any time and also twice. A task-manager does it within seconds, and so does whoever needs the result first.
"""

import json
import logging
import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import cache
from weakref import WeakValueDictionary

from common.domain.errors import InvalidSchedule, Rejected, Unavailable
from common.features.schedules.runs import PendingRun
from common.features.schedules.stage5 import stored_calendars
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds
from stage5_ops.automation.open_work.inputs.changes import input_changes, input_checks
from stage5_ops.automation.open_work.inputs.missing import Inputs
from stage5_ops.automation.open_work.owed.followers import owed_by_follower
from stage5_ops.automation.open_work.owed.marks import (
    Due,
    Marks,
    Progress,
    asked_with_other_values,
    marks_under_rule,
    passed_since,
)
from stage5_ops.automation.open_work.owed.reasons import Owed, Reasons
from stage5_ops.automation.open_work.record_store import RecordStore
from stage5_ops.automation.open_work.records import SETTLED, Record
from stage5_ops.automation.open_work.renames import take_over
from stage5_ops.automation.open_work.rules.definition_store import Definitions
from stage5_ops.automation.open_work.rules.pieces import Piece, lacks_key, under_rule
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.open_work.rules.rule_store import RuleChanged, RuleStore, StoredRule
from stage5_ops.base.store.jobs import read_followers

log = logging.getLogger("dts.open-work")

TRIES = 10
"""How often to begin again because a definition was changed meanwhile."""
MOST_JOBS = 500
"""How many jobs one call updates."""
AFTER_TROUBLE = 60
"""Seconds until a job is updated again whose data can't be read."""
ALL = 100_000

_job_locks: WeakValueDictionary[str, threading.RLock] = WeakValueDictionary()
"""They only save time: after a large apply, the scan and each reader would otherwise update the same jobs."""


class Updates:
    """Thread-safe; raises Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._rules = RuleStore(store)
        self._records = RecordStore(store)

    def rule(self, job_id: str) -> Rule:
        """Return the present rule of a job, or of a schedule without one. That usually takes one command."""
        return self.stored_rules([job_id])[0].rule

    def stored_rules(self, job_ids: Sequence[str]) -> list[StoredRule]:
        """Like `rule`, for many jobs and with the other fields of their hashes."""
        found = self._rules.read(job_ids) if job_ids[1:] else list(map(self._rules.get, job_ids))
        return [self.update(stored.rule.job_id) if stored.changed_at else stored for stored in found]

    def catch_up(self, job_ids: Sequence[str] | None = None) -> bool:
        """Update those of these jobs and their leaders that need it, or with None some of all.

        Returns whether more may need it.
        """
        now = self._store.now()
        if job_ids is None:
            job_ids = self._rules.due(now, MOST_JOBS)
            leaders = self._rules.with_leaders([*job_ids, *self._rules.all_followers()] if job_ids else ())
        else:
            leaders = self._rules.with_leaders(job_ids)
        due = set(self._rules.due_among(list(leaders), now))
        hold = self._store.hold() if due else None
        # A restore that has not ended may still lack records.
        if hold and not hold.complete:
            return False
        for job_id, above in leaders.items():
            # The update of a leader can make that of its followers due.
            if (job_id in due or due.intersection(above)) and self._update_if_due(job_id):
                due.add(job_id)
        return len(due) >= MOST_JOBS

    def _update_if_due(self, job_id: str) -> bool:
        """Return whether the job has needed an update."""
        with _job_locks.setdefault(job_id, threading.RLock()):
            now = self._store.now()
            if not self._rules.due_among([job_id], now):
                return False
            try:
                self.update(job_id)
            except Rejected, ValueError, KeyError, TypeError:
                # Damaged data of one job must not hold up the others.
                log.exception("the work of %s can't be recorded", job_id)
                self._rules.postpone(job_id, now + AFTER_TROUBLE)
        return True

    def inputs(self) -> Inputs:
        """Return a reader of inputs for one call."""
        return Inputs(self._store, cache(self.rule))

    def update(self, job_id: str) -> StoredRule:
        """Follow the changes of a job's definitions, and give a record to all work that it owes by now."""
        for _ in range(TRIES):
            with suppress(RuleChanged):
                stored = self._rules.get(job_id)
                if stored.renamed_to:
                    self._rules.save_progress(stored, {})
                    return self.update(stored.renamed_to)
                if stored.renamed_from:
                    take_over(self._store, stored)
                    continue
                if stored.changed_at:
                    self._replace_rule(stored)
                    stored = self._rules.get(job_id)
                if not stored.changed_at:
                    self._record_owed(stored)
                    return stored
        raise Unavailable(f"the job {job_id!r} was changed {TRIES} times while its work was recorded")

    def _replace_rule(self, stored: StoredRule) -> None:
        old = stored.rule
        changed_at = stored.changed_at
        rule = Definitions(self._store, lambda job_id: self._rules.get(job_id).rule).rule(old.job_id)
        # A job that is added again goes on where it was.
        rule = rule.model_copy(update={"created_at": old.created_at or rule.created_at})
        marks = stored.marks
        if old.is_dated:
            marks = self._owe_passed(stored, marks, Reasons(self._store, old, rule, is_change=False), changed_at).marks
        horizon = self._move_records(stored, rule) if rule.keying != stored.keying else ""
        if old.unit and rule.unit and old.unit != rule.unit:
            # The records of days say nothing about single times, and the other way round.
            horizon = max(horizon, _end_of_day(changed_at - timedelta(days=1).total_seconds()))
        marks = marks_under_rule(old, rule, marks, changed_at)
        if rule.is_dated:
            reasons = Reasons(self._store, rule, rule, is_change=True)
            moved = self._owe_passed(replace(stored, rule=rule), marks, reasons, changed_at).marks
            doubtful = asked_with_other_values(marks, moved)
            self._rules.owe(stored, ({"piece": piece.document(), "reason": "unknown"} for piece in doubtful))
            marks = moved
        self._rules.put(stored, rule, marks, horizon)

    def _move_records(self, stored: StoredRule, rule: Rule) -> str:
        """Give all records the ids of a new rule. Returns the horizon for done work that it can't recognize."""
        self._rules.move(stored, [])
        records = self._records.of_job(rule.job_id, self._records.all_ids(rule.job_id))
        old = [record for record in records if record.piece.keying != rule.keying]
        has_once = rule.mode == "once"
        moves = [
            {"from": each.piece.work_id, "piece": under_rule(rule, each.piece).document(), "hasOnce": has_once}
            for each in old
        ]
        if moves:
            self._rules.move(stored, moves)
        unrecognized = [each for each in records if each.fields["state"] in SETTLED and lacks_key(rule, each.piece)]
        return max(map(_last_day_of, unrecognized), default="")

    def _record_owed(self, stored: StoredRule) -> None:
        rule = stored.rule
        progress: dict[str, object] = {}
        self._check_inputs(stored)
        if rule.is_dated:
            backfills = self._rules.backfills(rule.job_id)
            for_followers = self._rules.for_followers(rule.job_id)
            reasons = Reasons(self._store, rule, rule, is_change=False)
            _, marks, next_time = self._owe_passed(stored, stored.marks, reasons, self._store.now())
            self._owe_for_followers(rule, for_followers)
            progress = {"marks": json.dumps(marks), "backfills": backfills, "forFollowers": list(for_followers)}
            progress |= {"nextAt": next_time * 1000} if next_time else {}
        if stored.is_stored and (changed := self._rules.changed(rule.job_id)):
            self._pass_changes_on(rule, list(changed))
            progress["changed"] = changed
        self._rules.save_progress(stored, progress)

    def _check_inputs(self, stored: StoredRule) -> None:
        job_id = stored.rule.job_id
        if stored.is_stored and (work_ids := self._rules.to_check(job_id, self._store.now())):
            records = {record.piece.work_id: record for record in self._records.of_job(job_id, work_ids)}
            self._rules.check_inputs(stored, input_checks(stored.rule, work_ids, records, self.inputs()))

    def _pass_changes_on(self, rule: Rule, work_ids: Sequence[str]) -> None:
        followers = [each for each in self._followers_of(rule) if each.rule.inputs]
        records = self._records.of_job(rule.job_id, work_ids) if followers else []
        for follower in followers:
            self._rules.note_inputs(follower, input_changes(follower.rule, rule, records))

    def _followers_of(self, rule: Rule) -> list[StoredRule]:
        """Their rules are brought up to date, but not their records, because that would read this rule again."""
        followers = self._rules.read(read_followers(self._store, rule.job_id))
        return [self._with_new_rule(stored) if stored.changed_at else stored for stored in followers]

    def _with_new_rule(self, stored: StoredRule) -> StoredRule:
        if stored.renamed_from:
            take_over(self._store, stored)
            raise RuleChanged
        self._replace_rule(stored)
        return self._rules.get(stored.rule.job_id)

    def _owe_passed(self, stored: StoredRule, marks: Marks, reasons: Reasons, now: float) -> Progress:
        """Record the times that have passed or wait, and give a reason to those that have stopped waiting."""
        rule = stored.rule
        try:
            progress = passed_since(rule, marks, stored_calendars(self._store.redis, self._store.keys), now)
        except InvalidSchedule as error:
            # The schedule can't run either, and reports that itself.
            log.debug("the times of %s can't be read: %s", rule.job_id, error)
            progress = Progress([], dict(marks), now + AFTER_TROUBLE)
        owed = [
            *self._no_longer_waiting(rule, reasons),
            *map(reasons.of_time, progress.passed),
            *(reasons.of_time(due, is_backfill=True) for due in self._backfills(rule)),
        ]
        self._rules.owe(stored, owed)
        return progress

    def _no_longer_waiting(self, rule: Rule, reasons: Reasons) -> Iterator[Owed]:
        (lists,) = self._records.listed([rule.job_id], ["waiting"], ALL)
        for record in self._records.of_job(rule.job_id, (work_id for work_id, _ in lists["waiting"])):
            if not record.running and (owed := reasons.of_waiting(record.piece))["reason"] != "waiting":
                yield owed

    def _backfills(self, rule: Rule) -> Iterator[Due]:
        for schedule_id, time in map(str.split, self._rules.backfills(rule.job_id)):
            if schedule := rule.schedule(schedule_id):
                yield Due(PendingRun.parse(time).time, schedule)

    def _owe_for_followers(self, rule: Rule, started: dict[str, str]) -> None:
        """`started` has the ids of settled work, each with the followers that its run has started."""
        records = self._records.of_job(rule.job_id, started)
        followers = self._followers_of(rule) if records else []
        for follower in (each for each in followers if not each.rule.inputs):
            missing = [
                record.piece
                for record in records
                if follower.rule.job_id not in started[record.piece.work_id].split()
                if follower.rule.created_at <= max(record.open_since, record.piece.planned_at)
            ]
            self.owe_follower(follower, rule, missing, "not-started")

    def owe_follower(self, follower: StoredRule, leader: Rule, pieces: Iterable[Piece], reason: str) -> None:
        """Record that a follower owes the work which these pieces of its leader start. Raises RuleChanged."""
        owed = (owed_by_follower(follower.rule, leader, piece, reason) for piece in pieces)
        self._rules.owe(follower, filter(None, owed))


def _end_of_day(time: float) -> str:
    return f"{datetime.fromtimestamp(time, UTC).date()}T23:59:59Z"


def _last_day_of(record: Record) -> str:
    """Return the last day that settled work can be about. A run for the far future must not block all earlier days."""
    decided_at = to_seconds(record.fields["decidedAt"])
    period = record.piece.period
    if period.label and not period.is_due_time:
        return min(period.label, _end_of_day(decided_at))
    return _end_of_day(decided_at - timedelta(days=1).total_seconds())
