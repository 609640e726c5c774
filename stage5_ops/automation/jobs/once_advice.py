"""Finds the `once` that would prevent a repeat, and says if a schedule will do the work of a manual run."""

from collections.abc import Iterator
from contextlib import suppress
from datetime import date

from common.domain.errors import Rejected
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timing import LAST_DAY
from common.features.stage5.jobs.repeat import with_once_advice
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.runs import Revision
from stage5_ops.automation.jobs.schedule_days import ScheduleDays, moving_dates
from stage5_ops.automation.jobs.step_days import Lookup
from stage5_ops.automation.open_work.model import dates_in
from stage5_ops.automation.open_work.store import OpenWorkStore, PlannedRun
from stage5_ops.automation.pause_records.store import PauseStore


def schedules_of(store: TaskStore, job_id: str) -> list[StoredSchedule]:
    """Return the schedules that start a job: its own, if its days count, and the separate ones."""
    ids = OpenWorkStore(store).schedule_ids(job_id)
    return [stored for stored in store.schedules(ids) if stored] if ids else []


def once_names(store: TaskStore, lookup: Lookup, job_id: str, job: Job) -> list[str]:
    """Return the parameters for the job's `once`; none if `once` would skip runs that its schedules ask for.

    Only the author knows which parameters don't matter, and leaving one out skips work. So it returns all.
    """
    dates = [name for name, parameter in job.params.items() if parameter.kind == "date"]
    if job.once or not (dates or (job.after and job.after.references)):
        return []
    now = store.now()
    for stored in schedules_of(store, job_id):
        days = ScheduleDays(store, lookup, stored.schedule)
        following = days.schedule.timing.next(int(now))
        is_frequent = following is not None and len(days.times_of(days.day_of(following))) > 1
        if is_frequent or not moving_dates(job, days.schedule.params):
            return []
    return [*dates, *(name for name in job.params if name not in dates)]


def later_run_note(store: TaskStore, lookup: Lookup, revision: Revision, work: PlannedRun) -> str:
    """Return what the starter of a run is told if a schedule will ask for the same work, or ''. Raises Unavailable."""
    with suppress(Rejected):
        if revision.job.repair != "last":
            return next(_notes(store, lookup, revision.job_id, revision.job, work), "")
    return ""


def _notes(store: TaskStore, lookup: Lookup, job_id: str, job: Job, work: PlannedRun) -> Iterator[str]:
    dates = {name: value for name, value in work.params.items() if job.params[name].kind == "date"}
    wanted = [date.fromisoformat(day) for day in (*dates_in(dates), work.day) if day]  # type: ignore[arg-type]
    for stored in schedules_of(store, job_id) if wanted else ():
        days = ScheduleDays(store, lookup, stored.schedule)
        time = _coming_time(store, stored, days, wanted)
        if time is None:
            continue
        own, scheduled = OpenWorkStore(store).of_planned(job_id, [work, days.work_at(stored.schedule_id, time)])
        if own["workId"] != scheduled["workId"] or not own["dated"] or PauseStore(store).active(job_id):
            continue
        if job.once:
            english = "if this run succeeds, the schedule will skip the same work at {}"
            yield phrase("repeat.later-skipped", english, days.local_time(time))
        else:
            note = phrase("repeat.later", "the schedule will do the same work again at {}", days.local_time(time))
            yield with_once_advice(note, job_id, once_names(store, lookup, job_id, job))


def _coming_time(store: TaskStore, stored: StoredSchedule, days: ScheduleDays, wanted: list[date]) -> int | None:
    """Return the schedule's next time for one of these days. An hourly one is meant to do a day again."""
    after = max(store.now(), stored.due.state.last)
    if not stored.next or not days.has_date(after):
        return None
    has_once = bool(days.job and days.job.once)
    for day in wanted:
        coming = days.times_of(day, after) if days.day_of(after) <= day <= LAST_DAY else []
        if coming and (has_once or len(days.times_of(day)) == 1):
            return coming[0]
    return None
