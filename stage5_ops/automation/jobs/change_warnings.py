"""Says what a change of jobs and schedules would do to their work. Call it before the change is stored."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import datetime
from functools import cache
from typing import NamedTuple

from common.domain.errors import Rejected
from common.features.admission.refusal import is_change
from common.features.schedules.runs import SCHEDULED_AT
from common.features.schedules.schedule import Schedule
from common.features.schedules.stage5 import stored_calendars
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.phrases import phrase
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.once_mistakes import once_mistakes
from stage5_ops.automation.jobs.rule_mistakes import RuleMistake, input_mistakes, rule_mistakes, type_mistakes
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.open_work.keys import BATCH
from stage5_ops.automation.open_work.model import OwnerKind, repair_command
from stage5_ops.automation.open_work.owed.marks import Due, marks_under_rule, passed_since
from stage5_ops.automation.open_work.record_store import RecordStore
from stage5_ops.automation.open_work.rules.definition_store import Definitions
from stage5_ops.automation.open_work.rules.pieces import Piece, lacks_key, scheduled_piece, under_rule
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.open_work.rules.rule_store import StoredRule
from stage5_ops.automation.open_work.updates import Updates
from stage5_ops.base.store.jobs import read_followers

DAYS_NAMED = 3
"""How many of the days that a job loses get a warning. All of them are listed as open work."""


class Finding(NamedTuple):
    """A warning or a refusal for one of the changed definitions."""

    kind: OwnerKind
    id: str
    message: str


def job_warnings(store: TaskStore, job_id: str, job: Job) -> list[str]:
    """Return the warnings for storing one job. Raises Unavailable."""
    return [warning.message for warning in Changes(store, {job_id: job}, {}).warnings()]


class Changes:
    """Jobs and schedules that are stored together. None means a deletion. Raises Unavailable."""

    def __init__(
        self, store: TaskStore, jobs: Mapping[str, Job | None], schedules: Mapping[str, Schedule | None]
    ) -> None:
        self._store = store
        self._records = RecordStore(store)
        self._now = store.now()
        self._jobs = jobs
        self._job_drafts = {name: job.document() if job else None for name, job in jobs.items()}
        self._schedule_drafts = {
            name: schedule.document() if schedule else None for name, schedule in schedules.items()
        }
        self._before = cache(self._read_before)
        self._after = Definitions(store, self._rule_before, self._job_drafts, self._schedule_drafts)

    def warnings(self) -> Iterator[Finding]:
        """Yield the days that would be left without a run, and the work that `once` would forget."""
        for name, job in self._jobs.items():
            if job and job.formerly and JobStore(self._store).summaries([job.formerly]):
                english = "formerly: {0} replaces the job {1}, which is removed. {0} gets its days and its pauses"
                yield Finding("job", name, phrase("formerly.replaces", english, name, job.formerly))
        for owner, (kind, name) in self._owners().items():
            before = self._before(owner)
            if not before.rule.is_dated:
                continue
            # A calendar may be missing, because it is stored together with them.
            with suppress(Rejected):
                rule = self._after.rule(owner)
                for message in (*self._lost_days(before, rule), *self._forgotten_work(before.rule, rule)):
                    yield Finding(kind, name, message)

    def mistakes(self) -> Iterator[Finding]:
        """Yield the rules that would lose work. A stored one passes until one of its schedules is changed."""
        for owner, (kind, name) in self._owners().items():
            rule = self._after.rule(owner)
            for mistake in (*rule_mistakes(rule, self._now), *self._schedules_without_date(rule)):
                is_new = mistake not in rule_mistakes(self._rule_before(owner), self._now)
                if is_new or any(map(self._is_changed, mistake.schedule_ids)):
                    yield Finding(kind, name, mistake.message)
            job = self._jobs.get(owner)
            of_inputs = input_mistakes(rule, [self._after.rule(leader) for leader in rule.leaders])
            for mistake in (*of_inputs, *(type_mistakes(job, rule) if job else ())):
                yield Finding(kind, name, mistake.message)

    def _owners(self) -> dict[str, tuple[OwnerKind, str]]:
        """Return the ids of the rules that may change, each with the kind and id of a definition that causes that."""
        jobs = [name for name, job in self._jobs.items() if job]
        owners: dict[str, tuple[OwnerKind, str]] = {
            user: ("job", name)
            for name in jobs
            for user in (*self._after.users(name), *read_followers(self._store, name))
        }
        for name, schedule in self._schedule_drafts.items():
            # The days of a plain schedule don't count.
            if schedule and any(word in str(schedule) for word in ("'job'", "'files'", SCHEDULED_AT)):
                owners[schedule.get("job") or name] = "schedule", name
        return owners | {name: ("job", name) for name in jobs}

    def _read_before(self, owner: str) -> StoredRule:
        """Return the rule whose records the job will have."""
        job = self._jobs.get(owner)
        updates = Updates(self._store)
        for name in (job.formerly, owner) if job and job.formerly else (owner,):
            (stored,) = updates.stored_rules([name])
            if stored.is_stored and stored.rule.job_id == name:
                return stored
        return StoredRule(Rule(job_id=owner))

    def _rule_before(self, owner: str) -> Rule:
        return self._before(owner).rule.model_copy(update={"job_id": owner})

    def _is_changed(self, schedule_id: str) -> bool:
        if draft := self._schedule_drafts.get(schedule_id):
            (stored,) = self._store.schedules([schedule_id])
            return not stored or is_change(json_object(stored.spec_json), draft)
        draft = self._job_drafts.get(schedule_id)
        return bool(draft and is_change(JobStore(self._store).definition(schedule_id) or {}, draft))

    def _schedules_without_date(self, rule: Rule) -> Iterator[RuleMistake]:
        """Yield the stored schedules that a new `once` would stop. The others are checked with their definitions."""
        job = self._jobs.get(rule.job_id)
        if not job or rule.keying == self._before(rule.job_id).rule.keying:
            return
        for schedule in rule.schedules:
            name = schedule.schedule_id
            if name != rule.job_id and name not in self._schedule_drafts:
                found = once_mistakes((f"schedule {name}",), job, schedule.timetable, schedule.params)
                yield from (RuleMistake((name,), mistake.message) for mistake in found)

    def _lost_days(self, before: StoredRule, rule: Rule) -> Iterator[str]:
        old = before.rule
        calendars = stored_calendars(self._store.redis, self._store.keys)
        marks = passed_since(old, before.marks, calendars, self._now).marks
        marks = marks_under_rule(old, rule, marks, self._now)
        for due in passed_since(rule, marks, calendars, self._now).passed[-DAYS_NAMED:]:
            piece = scheduled_piece(rule, due.schedule, due.time)
            was = old.schedule(due.schedule.schedule_id) or due.schedule
            if not (was.timetable.paused or self._is_recorded(old, rule, piece)):
                english = (
                    "the schedule {} will not run for {}, because the new time for that day, {}, has passed. Run `{}`"
                )
                command = repair_command("schedule-changed", rule.job_id)
                yield phrase("work.change-loses", english, piece.schedule_id, piece.period.day, _local(due), command)

    def _is_recorded(self, old: Rule, rule: Rule, piece: Piece) -> bool:
        """Return whether some work is running, done for good, closed or listed already."""
        records = self._records.between(old.job_id, piece.period.label, piece.period.label)
        same = (record for record in records if under_rule(rule, record.piece).work_id == piece.work_id)
        return any(record.status and not record.fields.get("provisional") for record in same)

    def _forgotten_work(self, old: Rule, rule: Rule) -> Iterator[str]:
        if rule.mode != "once" or rule.keying == old.keying:
            return
        (lists,) = self._records.listed([old.job_id], ["settled"], BATCH)
        records = self._records.of_job(old.job_id, (work_id for work_id, _ in lists["settled"]))
        lost = [record.piece for record in records if record.status == "done" and lacks_key(rule, record.piece)]
        if lacking := [name for name in (*rule.days, *rule.keys) if any(name not in piece.params for piece in lost)]:
            english = (
                "once: work that is already done was recorded without {}, so dts can no longer tell which work it was. "
                "If you have renamed a parameter, go back to its old name"
            )
            yield phrase("work.once-forgets", english, ", ".join(lacking))


def _local(due: Due) -> str:
    timetable = due.schedule.timetable
    return f"{datetime.fromtimestamp(due.time, timetable.timing.zone.info):%Y-%m-%d %H:%M} {timetable.timezone}"
