"""A part of format 6: finds the day of open work that releases up to 0.22.0 have identified by its time, if at all.

That concerns workflows which get their date only in their steps (automation/jobs/step_days.py).
"""

import json
from collections.abc import Callable, Iterator
from contextlib import suppress

from common.domain.errors import Rejected
from common.domain.status import Status
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.step_days import Lookup, job_step_day, scheduled_step_day
from stage5_ops.automation.open_work.model import OpenWork, is_certain
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.base.runs import Run
from stage5_ops.history.runs.reader import RunReader

SEARCHED_RUNS = 100


def note_step_days(store: TaskStore, progress: Callable[[str], object]) -> None:
    """Let new runs find such work, and settle what manual runs have done already. Raises Unavailable."""
    works = OpenWorkStore(store)
    lookup = stored_jobs(store)
    job_ids = works.job_ids(all_reasons=True)
    for job_id, rule in zip(job_ids, works.rules(job_ids), strict=True):
        if rule["repair"] == "all" and rule["because"] in ("step", "declared") and not rule["days"]:
            progress(f"the days of {job_id}")
            # A definition that can't be read has no days.
            with suppress(Rejected):
                _note_job(store, lookup, job_id)


def _note_job(store: TaskStore, lookup: Lookup, job_id: str) -> None:
    without_day = OpenWorkStore(store).without_step_day(job_id)
    old = [(work, day) for work in without_day if (day := _planned_day(store, lookup, work))]
    manual = list(_manual_days(store, lookup, job_id)) if old else []
    # The first entry of a day stands for the others, so that is its newest failure.
    old.sort(key=lambda pair: (is_certain(pair[0]), pair[0]["plannedAt"]), reverse=True)
    for work, day in old:
        alike = (run for run, its_day in manual if its_day == day and run.params == work["params"])
        _note_day(store, work, day, next(alike, None))


def _note_day(store: TaskStore, work: OpenWork, day: str, success: Run | None) -> None:
    """Give open work its day, and the manual run that has done that day."""
    done = {"run": success.ref.member, "number": success.number, "began": success.created_at} if success else {}
    scripts = Scripts(store.redis, store.keys, "stage5_ops.migrations.scripts")
    scripts.call("note_step_day", "", [], [work["jobId"], work["workId"], day, json.dumps(done)])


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
