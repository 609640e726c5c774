"""Warns of changes to jobs and schedules that lose a day, do one twice, or defeat `once`.

Call it before the change is stored. It compares the stored definitions with the new ones.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import date, timedelta
from typing import NamedTuple

from common.domain.errors import Rejected
from common.features.schedules.schedule import Schedule
from common.features.schedules.stage5 import stored_calendars
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timing import format_time
from common.features.stage5.jobs.repeat import with_once_advice
from common.store.tasks import TaskStore
from common.text.phrases import Phrase, phrase
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.once_advice import once_names, schedules_of
from stage5_ops.automation.jobs.once_mistakes import once_mistakes
from stage5_ops.automation.jobs.own_schedule import own_schedule
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.runs import Revision
from stage5_ops.automation.jobs.schedule_days import ScheduleDays, moving_dates
from stage5_ops.automation.open_work.days.gap import Basis, lost_days
from stage5_ops.automation.open_work.model import OwnerKind, WorkState, repair_command
from stage5_ops.automation.open_work.store import OpenWorkStore


class ChangeWarning(NamedTuple):
    """A warning about one of the changed definitions."""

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
        self._jobs = jobs
        self._schedules = schedules
        self._before = stored_jobs(store)

    def warnings(self) -> Iterator[ChangeWarning]:
        """Yield the warnings. A stored definition that can't be read has none, so that it can be replaced."""
        # A warning about two schedules is found from both.
        return iter({warning.message: warning for warning in self._found()}.values())

    def _found(self) -> Iterator[ChangeWarning]:
        for job_id, job in self._jobs.items():
            with suppress(Rejected):
                yield from (ChangeWarning("job", job_id, text) for text in (self._of_job(job_id, job) if job else ()))
        written = {name: schedule for name, schedule in self._schedules.items() if schedule}
        records = self._store.schedules(list(written)) if written else []
        for (name, schedule), stored in zip(written.items(), records, strict=True):
            with suppress(Rejected):
                yield from (ChangeWarning("schedule", name, text) for text in self._of_schedule(name, schedule, stored))

    def _after(self, job_id: str) -> Revision | None:
        job = self._jobs.get(job_id)
        return Revision(job_id, 0, job) if job else self._before(job_id)

    def _of_job(self, job_id: str, job: Job) -> Iterator[str]:
        old = self._before(job_id)
        is_changed = old is not None and old.job.digest() != job.digest()
        if old and job.once and old.job.once != job.once:
            yield from self._forgotten_work(job_id, job)
        if own := own_schedule(job_id, job):
            (stored,) = self._store.schedules([job_id]) if is_changed else (None,)
            yield from self._of_schedule(job_id, own, stored)
        for other in schedules_of(self._store, job_id) if is_changed else ():
            if not other.owned_by_job and other.schedule_id not in self._schedules:
                for mistake in once_mistakes((f"schedule {other.schedule_id}",), job, other.schedule):
                    yield mistake.message
                yield from self._of_schedule(other.schedule_id, other.schedule, other)

    def _forgotten_work(self, job_id: str, job: Job) -> Iterator[str]:
        done = OpenWorkStore(self._store).done_params(job_id)
        if lacking := [name for name in job.once or () if any(_lacks(params, name, job) for params in done)]:
            english = (
                "once: work that is already done was recorded without {}, so dts can no longer tell which work it was. "
                "If you have renamed a parameter, go back to its old name"
            )
            yield phrase("work.once-forgets", english, ", ".join(lacking))

    def _of_schedule(self, schedule_id: str, schedule: Schedule, stored: StoredSchedule | None) -> Iterator[str]:
        revision = self._after(schedule.job) if schedule.job else None
        job = revision.job if revision else None
        if revision and revision.job.once:
            yield from self._same_work(schedule_id, schedule, revision)
        stored = stored or self._replaced_by(schedule)
        if stored and stored.schedule.job == schedule.job and not (job and job.repair == "last"):
            old = ScheduleDays(self._store, self._before, stored.schedule)
            new = ScheduleDays(self._store, self._after, schedule)
            yield from _Switch(self._store, stored, schedule_id, old, new).warnings()

    def _replaced_by(self, schedule: Schedule) -> StoredSchedule | None:
        """Return a deleted schedule that did the work of this new one, as after a rename or a move out of its job."""
        if not schedule.job:
            return None
        deleted = [name for name, other in self._schedules.items() if not other]
        old = self._before(schedule.job)
        new = self._jobs.get(schedule.job)
        if old and old.job.schedule and new and not new.schedule:
            deleted.append(schedule.job)
        for stored in filter(None, self._store.schedules(deleted) if deleted else ()):
            if (stored.schedule.job, stored.schedule.params) == (schedule.job, schedule.params):
                return stored
        return None

    def _schedules_after(self, revision: Revision) -> dict[str, Schedule]:
        """Return the schedules that start a job once the changes are stored."""
        job_id = revision.job_id
        stored = {one.schedule_id: one.schedule for one in schedules_of(self._store, job_id) if not one.owned_by_job}
        own = own_schedule(job_id, revision.job)
        after = {**stored, **self._schedules, **({job_id: own} if own else {})}
        return {name: schedule for name, schedule in after.items() if schedule and schedule.job == job_id}

    def _same_work(self, schedule_id: str, schedule: Schedule, revision: Revision) -> Iterator[str]:
        """Warn of another schedule that differs only in values which `once` does not name."""
        defaults = {name: parameter.default for name, parameter in revision.job.params.items()}
        mine = {**defaults, **schedule.params}
        for other_id, other in self._schedules_after(revision).items():
            theirs = {**defaults, **other.params}
            differing = [name for name in defaults if mine[name] != theirs[name]]
            if other_id != schedule_id and differing and set(differing).isdisjoint(revision.job.once or ()):
                english = (
                    "once: the schedules {} and {} differ only in {}, which `once` does not name, so only one of them "
                    "runs on each day. If both must run, add that to `once`"
                )
                first, second = sorted((schedule_id, other_id))
                yield phrase("work.once-same", english, first, second, ", ".join(differing))


def _lacks(recorded: Mapping[str, object], name: str, job: Job) -> bool:
    """Older work counts as having the fixed default of a new parameter. That is wrong if it replaces another one."""
    has_fixed_default = job.params[name].default is not None and name not in moving_dates(job, {})
    may_be_renamed = not recorded.keys() <= job.params.keys()
    return name not in recorded and (may_be_renamed or not has_fixed_default)


class _Switch:
    """The moment at which a schedule goes from its old days to its new ones."""

    def __init__(
        self, store: TaskStore, stored: StoredSchedule, schedule_id: str, old: ScheduleDays, new: ScheduleDays
    ) -> None:
        """`schedule_id` differs from that of `stored` if a new schedule replaces it."""
        self._store = store
        self._stored = stored
        self._id = schedule_id
        self._old = old
        self._new = new
        self._now = store.now()
        self._owner = new.schedule.job or stored.schedule_id

    def warnings(self) -> Iterator[str]:
        calendars = stored_calendars(self._store.redis, self._store.keys)
        for day, time in lost_days(self._basis(self._old), self._basis(self._new), self._now, calendars).items():
            yield from self._lost(day, time)
        # A day can come again only if the old definition has reached it, and the new one has not left it.
        first = self._new.day_of(self._now)
        for offset in range((self._old.day_of(self._now) - first).days + 1):
            reached = first + timedelta(offset)
            coming = self._new.times_of(reached, self._now)
            if coming and not self._old.times_of(reached, self._now):
                yield from self._twice(reached, coming[0])

    def _basis(self, days: ScheduleDays) -> Basis:
        is_behind = days.day_of(self._now) < days.schedule.timing.day_of(self._now)
        has_own_date = days.job and moving_dates(days.job, days.schedule.params)
        step_day = "yesterday" if is_behind and not has_own_date else ""
        return Basis.of(days.schedule.document(), days.job.document() if days.job else {}, step_day)

    def _lost(self, day: str, time: int) -> Iterator[str]:
        if self._stored.paused:
            return
        state = self._state(self._new, time)
        if state["dated"] and not (state["doneBy"] or state["running"] or state["closed"] or state["open"]):
            english = "the schedule {} will not run for {}, because the new time for that day, {}, has passed. Run `{}`"
            command = repair_command("schedule-changed", self._owner)
            if self._id != self._stored.schedule_id:
                # Neither schedule has passed that time, so the day is not listed.
                command = f"dts schedule backfill {self._id} --from {format_time(time)} --until {format_time(time)}"
            yield phrase("work.change-loses", english, self._id, day, self._new.local_time(time), command)

    def _twice(self, day: date, new_time: int) -> Iterator[str]:
        passed = self._old.times_of(day)
        is_skipped = self._new.job and self._new.job.once
        if not passed or is_skipped or len(self._new.times_of(day)) > 1:
            return
        # Without a date, work is recorded under its time.
        state = self._state(self._new, new_time if self._new.has_date(new_time) else passed[0])
        if state["dated"] and (earlier := state["doneBy"] or state["running"]):
            english = "the schedule {} will run for {} a second time, at {}; {} was the first"
            when = self._new.local_time(new_time)
            text = phrase("work.change-repeats", english, self._id, str(day), when, earlier["name"])
            yield self._with_advice(text)

    def _with_advice(self, text: Phrase) -> str:
        job = self._new.job
        if job and (names := once_names(self._store, stored_jobs(self._store), self._owner, job)):
            return with_once_advice(text, self._owner, names)
        english = (
            "{}. To prevent that, run `dts schedule pause {}`, and resume it after that time. "
            "If that time is then listed as not done, close it"
        )
        return phrase("work.change-pause", english, text, self._id)

    def _state(self, days: ScheduleDays, time: int) -> WorkState:
        work = days.work_at(self._stored.schedule_id, time)
        kind: OwnerKind = "job" if days.schedule.job else "schedule"
        return OpenWorkStore(self._store).of_planned(self._owner, [work], kind)[0]
