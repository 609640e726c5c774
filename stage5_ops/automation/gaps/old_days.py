"""Finds the day of open work that release 0.22.0 has identified by its time, and earlier ones not at all.

That concerns workflows which get their date only in their steps (jobs/step_days.py).
"""

from collections.abc import Iterator
from contextlib import suppress

from common.domain.errors import Rejected
from common.domain.status import Status
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.step_days import Lookup, job_step_day, scheduled_step_day
from stage5_ops.automation.open_work.model import OpenWork, is_certain
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.base.runs import Run
from stage5_ops.history.archive.reading.source import ArchiveUnavailable
from stage5_ops.history.runs.reader import RunReader

SEARCHED_RUNS = 100


def note_old_days(store: TaskStore) -> None:
    """Let new runs find such work, and settle what manual runs have done already. Raises Unavailable."""
    works = OpenWorkStore(store)
    lookup = stored_jobs(store)
    job_ids = works.job_ids(all_reasons=True)
    for job_id, rule in zip(job_ids, works.rules(job_ids), strict=True):
        if rule["repair"] == "all" and rule["because"] in ("step", "declared") and not rule["days"]:
            # The next scan tries again.
            with suppress(Rejected, ArchiveUnavailable):
                _note_job(store, lookup, job_id)


def _note_job(store: TaskStore, lookup: Lookup, job_id: str) -> None:
    works = OpenWorkStore(store)
    old = [(work, day) for work in works.without_step_day(job_id) if (day := _planned_day(store, lookup, work))]
    manual = list(_manual_days(store, lookup, job_id)) if old else []
    # The first entry of a day stands for the others, so that is its newest failure.
    old.sort(key=lambda pair: (is_certain(pair[0]), pair[0]["plannedAt"]), reverse=True)
    for work, day in old:
        alike = (run for run, its_day in manual if its_day == day and run.params == work["params"])
        works.note_step_day(work, day, next(alike, None))


def _planned_day(store: TaskStore, lookup: Lookup, work: OpenWork) -> str:
    (stored,) = store.schedules([work["schedule"]])
    time = to_seconds(work["plannedAt"])
    if stored and (stored.schedule.job or stored.schedule_id) == work["jobId"]:
        return scheduled_step_day(lookup, stored.schedule, time, stored.schedule.timezone)
    revision = lookup(work["jobId"])
    # The time zone of a removed schedule is unknown.
    return job_step_day(lookup, revision.job, time) if revision and revision.job.after else ""


def _is_manual_success(run: Run) -> bool:
    """A copy from `dts retry --all` has the id of a scheduled run, but a person has started it."""
    is_manual = not run.started_by.startswith("schedule:") or "Z.run" in run.ref.id
    return run.status is Status.SUCCESS and is_manual and not run.from_step


def _manual_days(store: TaskStore, lookup: Lookup, job_id: str) -> Iterator[tuple[Run, str]]:
    """Yield the last successes that people have started, each with its day if that is certain."""
    if not (revision := lookup(job_id)):
        return
    runs = list(filter(_is_manual_success, RunReader(store).page(job_id, SEARCHED_RUNS).runs))
    for run, stored in zip(runs, store.workflows([run.ref.id for run in runs]), strict=True):
        if stored and stored.step_day:
            yield run, stored.step_day
        elif stored and run.revision == revision.number:
            yield run, job_step_day(lookup, revision.job, to_seconds(run.created_at))
