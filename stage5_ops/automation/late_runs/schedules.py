"""Finds the late times of schedules that have no run, also while no scheduler leads."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache
from heapq import merge
from itertools import groupby, islice, takewhile
from typing import Any

from common.domain.errors import InvalidJob
from common.domain.status import Answer
from common.domain.task import TaskSpec
from common.features.schedules.runs import PendingRun
from common.features.schedules.schedule import Schedule
from common.features.schedules.stage5 import with_calendar
from common.features.schedules.timing import parse_time
from common.features.stage5.fields import shortest
from common.features.stage5.teams.names import Names
from common.store.tasks import TaskStore
from common.text.phrases import id_of
from common.text.timestamps import to_seconds
from stage5_ops.automation.jobs.store import JobStore, StoredJob
from stage5_ops.automation.late_runs.model import Cause, Check, LateRun, stamp
from stage5_ops.automation.late_runs.store import Checked, LateStore, MissingRuns, Progress, WatchedSchedule
from stage5_ops.automation.pause_records.store import PauseStore
from stage5_ops.base.runs import RunRef
from stage5_ops.base.store.runs import read_runs
from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.runs.reader import RunReader

BATCH = 1000
"""How many times of a schedule one check looks at."""
TOGETHER = 3540
"""Missing runs in a row are reported once in so many seconds, or a schedule that runs each minute would flood a chat.

It is less than an hour, so that each run of an hourly schedule is reported.
"""
CALENDAR_EVERY = 60.0
"""Seconds between two checks of a schedule with a calendar, because that can get more working days."""
REASONS = {"no-scheduler": "no scheduler has started it", "waiting": "it waits for the run before it"}
CHANGED = {"outcome": "missed", "reason": "the schedule or its calendar was changed before a scheduler started it"}
"""The outcome of a time that a change has dropped without an entry in the history."""


@dataclass(frozen=True, slots=True)
class _Missing:
    time: int
    cause: Cause
    reason: str


class ScheduleChecks:
    """Raises Unavailable and Unanswered, and InvalidSchedule for a schedule that can't be read."""

    def __init__(self, store: TaskStore, late: LateStore) -> None:
        self._store, self._late, self._runs, self._jobs = store, late, RunReader(store), JobStore(store)

    def with_jobs(self) -> list[str]:
        """Return the schedules that may name a job."""
        ids = self._store.schedule_ids()
        found = zip(ids, self._store.schedules(ids), strict=True)
        return [schedule_id for schedule_id, stored in found if stored and '"job"' in stored.spec_json]

    def check(self, check: Check, now: float) -> MissingRuns | None:
        """Check the times that have become late since the last check. Returns those that this call has marked."""
        stored = self._late.schedule(check.id)
        if stored is None:
            self._late.check_again([Checked(check)])
            return None
        schedule, revision = with_calendar(self._store, stored.schedule), stored.revision
        jobs = self._jobs_of(schedule)
        late_after = _late_after(schedule, jobs)
        until = parse_time(stored.paused) if isinstance(stored.paused, str) else 0
        if late_after is None or stored.paused is True or until > now:
            self._late.mark_missing(Checked(check, until if until > now else None), revision, Progress(), None)
            return None
        # Times from before the schedule or its job got a lateAfter are not late.
        since = parse_time(stored.since)
        checked = int(stored.late_checked or max([since, *map(_changed_at, jobs)]))
        waiting = stored.due.state.waiting
        times = list(islice(takewhile(lambda time: time + late_after < now, _times(schedule, waiting, checked)), BATCH))
        checked = max(times, default=checked)
        following = next(_times(schedule, waiting, checked), None)
        again = None if following is None else following + late_after
        # A time from before the last change may only be one of the new definition.
        expected = following and (following > since or str(following) == stored.late_next)
        progress = Progress(str(checked), str(following) if expected else "")
        if schedule.calendar:
            again = min(now + CALENDAR_EVERY, again or float("inf"))
        absent = list(self._without_run(stored, times, late_after))
        missing = self._entry(stored, absent, late_after, now) if absent else None
        answer = self._late.mark_missing(Checked(check, again), revision, progress, missing)
        return missing if answer is Answer.OK else None

    def is_open(self, entry: LateRun) -> bool:
        """Return whether the schedule is unchanged, and has started no run for these times or a later one."""
        stored = self._late.schedule(entry.id)
        if stored is None or stored.updated_at > entry.noticed_at:
            return False
        last = to_seconds(entry.until or entry.due_at)
        if stored.was_rewound and last > self._store.now():
            # It was late only by a wrong clock.
            return False
        return not any(time >= last for time, _ in _fired(self._store.schedule_history(entry.id, 100)))

    def _jobs_of(self, schedule: Schedule) -> list[StoredJob]:
        """Return the jobs that a run consists of, as far as they can be read."""
        found, names = [], list(schedule.jobs)
        while names:
            with suppress(InvalidJob):
                if stored := self._jobs.get(name := names.pop()):
                    workflow = stored.job.workflow
                    names += (
                        [step for step in workflow.jobs if step != name] if workflow and name == schedule.job else []
                    )
                    found.append(stored)
        return found

    def _without_run(self, stored: WatchedSchedule, times: Sequence[int], late_after: float) -> Iterator[_Missing]:
        schedule_id, state = stored.due.schedule_id, stored.due.state
        have_runs = self._late.have_runs(PendingRun(time).run_of(schedule_id) for time in times)
        absent = [time for time, exists in zip(times, have_runs, strict=True) if not exists]
        paused = PauseStore(self._store).stopped_times(stored.schedule.job or schedule_id, schedule_id, absent)
        absent = [time for time in absent if time not in paused]
        history = self._store.schedule_history(schedule_id) if absent else []
        given_up, fired, trouble = list(_given_up(history)), sorted(_fired(history)), stored.trouble
        ended_at = cache(self._ended_at)
        for time in absent:
            if time > state.last or PendingRun(time) in state.waiting:
                cause: Cause = "trouble" if trouble else "no-scheduler" if time > state.last else "waiting"
                yield _Missing(time, cause, trouble or REASONS[cause])
                continue
            outcome = next((reason for first, last, reason in given_up if first <= time <= last), None)
            if outcome and id_of(outcome.get("reason", "")) in ("run.paused", "run.paused-alone"):
                continue
            if not outcome and str(time) == stored.late_next and time not in dict(fired):
                outcome = CHANGED
            later = next((run for at, run in fired if at > time), None)
            # Without an outcome, its run was deleted, or it was not a time of the schedule then.
            if outcome and not (later and ended_at(later) <= time + late_after):
                yield _Missing(time, outcome["outcome"], f"it was {outcome['outcome']}: {outcome.get('reason')}")

    def _ended_at(self, ref: RunRef) -> float:
        (stored,) = read_runs(self._store, [ref], StoredTask.status, StoredTask.finished_at, strict=False)
        run = self._runs.get(ref, stored.fields)
        return to_seconds(run.finished_at) if run and run.finished_at else float("inf")

    def _entry(self, stored: WatchedSchedule, absent: Sequence[_Missing], late_after: float, now: float) -> MissingRuns:
        schedule_id, first, last = stored.due.schedule_id, absent[0], absent[-1]
        run_ids = [PendingRun(run.time).run_of(schedule_id) for run in absent]
        name, project = stored.late_entry, Names(self._store).project(schedule_id)
        (before,) = self._late.entries([name])
        if before and before.project == project and self._continues(before, stored, first.time, late_after):
            entry = replace(before, count=before.count + len(absent), until=stamp(last.time), cause=last.cause)
            return MissingRuns(name, replace(entry, open=self.is_open(entry)), run_ids, None)
        entry = LateRun(
            kind="schedule",
            id=schedule_id,
            job=stored.schedule.job,
            due_at=stamp(first.time),
            late_at=stamp(first.time + late_after),
            noticed_at=stamp(now),
            open=True,
            count=len(absent),
            until=stamp(last.time),
            cause=last.cause,
            project=project,
        )
        data = {"count": entry.count, "until": entry.until, "cause": last.cause, "reason": last.reason}
        return MissingRuns(f"missing:{run_ids[0]}", replace(entry, open=self.is_open(entry)), run_ids, data)

    def _continues(self, entry: LateRun, stored: WatchedSchedule, time: int, late_after: float) -> bool:
        """Return whether a time follows those of a recent entry, with no run and no change between them."""
        if stored.updated_at > entry.noticed_at or time + late_after >= to_seconds(entry.noticed_at) + TOGETHER:
            return False
        last = to_seconds(entry.until or entry.due_at)
        return not any(last <= at < time for at, _ in _fired(self._store.schedule_history(entry.id)))


def _times(schedule: Schedule, waiting: Sequence[PendingRun], after: int) -> Iterator[int]:
    """Yield the times after this one. A run that waits keeps its turn, even if its day has become a holiday."""
    kept = sorted(run.time for run in waiting if not run.how and run.time > after)
    return (time for time, _ in groupby(merge(kept, schedule.timing.times(after))))


def _changed_at(job: StoredJob) -> float:
    return to_seconds(job.updated_at)


def _late_after(schedule: Schedule, jobs: Sequence[StoredJob]) -> float | None:
    """Return how long after its nominal time a run, or the first of its tasks, would be late."""
    own = next((stored_job.job for stored_job in jobs if stored_job.job_id == schedule.job), schedule)
    spans = [schedule.late_after and schedule.late_after + (own.task.delay if own.task else 0)]
    for owner in (own, *(stored_job.job for stored_job in jobs)):
        tasks: list[TaskSpec] = [*owner.workflow.tasks.values()] if owner.workflow else []
        spans += [task.late_after + task.delay for task in tasks if task.late_after]
        if owner.workflow:
            spans += [owner.late_after, owner.workflow.late_after]
        elif owner.task and (span := shortest(owner.late_after, owner.task.late_after)):
            spans.append(span + owner.task.delay)
    return shortest(*spans)


def _fired(history: Sequence[Mapping[str, Any]]) -> Iterator[tuple[int, RunRef]]:
    """Yield the time and the run of each entry that started one."""
    for entry in history:
        if entry.get("outcome") == "fired":
            yield parse_time(entry["time"]), RunRef.of(entry)


def _given_up(history: Sequence[Mapping[str, Any]]) -> Iterator[tuple[int, int, Mapping[str, Any]]]:
    """Yield the first and last time of each entry that skipped or missed times of the schedule itself."""
    for entry in history:
        if entry.get("outcome") in ("skipped", "missed") and not (entry.get("manual") or entry.get("backfill")):
            yield parse_time(entry["time"]), parse_time(entry.get("until") or entry["time"]), entry
