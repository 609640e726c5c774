"""Answers "is this job failing?" for the start page, the lists of jobs and `dts status`."""

from collections.abc import Iterator, Sequence

from common.features.schedules import stage5
from common.features.stage5.teams.names import Names
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.health import Health
from stage5_ops.automation.notifications.failing.jobs import (
    FailingJob,
    ScheduleResult,
    last_failures,
    read_schedule_results,
    with_pauses,
)
from stage5_ops.automation.notifications.failing.series import Series
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.history.runs.reader import RunReader


def find_faults(store: TaskStore, projects: frozenset[str] | None) -> list[FailingJob]:
    """Return those whose newest result is a failure or a missed time, unless they are paused. Raises Unavailable."""
    faults = _faults(store, projects, read_schedule_results(store, projects))
    return [fault for fault in faults if not fault.is_paused]


def read_health(store: TaskStore, projects: frozenset[str] | None) -> Health:
    """Return those of `find_faults` with those that a problem keeps from running. Raises Unavailable.

    For the latter, `dts status` shows the problem.
    """
    schedules = read_schedule_results(store, projects)
    faults = _faults(store, projects, schedules)
    failing = [fault.series for fault in faults if not fault.is_paused]
    failing += [*_held_up_schedules(store, schedules), *_held_up_jobs(store, projects)]
    failed = [fault.series for fault in faults if not fault.is_missed]
    return Health(
        failing_jobs={series.id for series in failing if series.is_job},
        failing_schedules={series.id for series in failing if not series.is_job},
        failing_owners={series.owner for series in failing},
        unrecovered={series.id for series in failed} | {series.owner for series in failed},
    )


def _faults(store: TaskStore, projects: frozenset[str] | None, schedules: Sequence[ScheduleResult]) -> list[FailingJob]:
    failures = last_failures(store, projects, schedules)
    failed = {failure.series.key(store.keys) for failure in failures}
    missed = [fault for fault in _missed(store, projects, schedules) if fault.series.key(store.keys) not in failed]
    return sorted([*failures, *with_pauses(store, missed)], key=lambda fault: fault.series.id)


def _missed(
    store: TaskStore, projects: frozenset[str] | None, schedules: Sequence[ScheduleResult]
) -> Iterator[FailingJob]:
    """Yield those that have not run since a missed time. If days count, that time is open work instead."""
    names = Names(store, projects)
    missed = [
        (Series.of_schedule(schedule), last.entry)
        for schedule, last in schedules
        if last and last.entry.get("outcome") == "missed" and names.saw(schedule.schedule_id, last.entry.get("at", ""))
    ]
    if not missed:
        return
    dated = set(OpenWorkStore(store).dated_job_ids())
    not_run_since = RunReader(store, projects).missed([series.id for series, _ in missed if series.is_job])
    for series, entry in missed:
        if series.owner not in dated and (series.id in not_run_since or not series.is_job):
            yield FailingJob(series, "", entry.get("until") or entry.get("time", ""), is_missed=True)


def _held_up_schedules(store: TaskStore, schedules: Sequence[ScheduleResult]) -> Iterator[Series]:
    stuck = stage5.STUCK_IDS.target(store, "schedules")
    for schedule, _ in schedules:
        is_stuck = schedule.schedule_id in stuck and not schedule.owned_by_job
        if schedule.trouble or is_stuck:
            yield Series.of_schedule(schedule)


def _held_up_jobs(store: TaskStore, projects: frozenset[str] | None) -> Iterator[Series]:
    job_ids = Names(store, projects).among(sorted(stage5.STUCK_IDS.target(store, "jobs")))
    for job_id, runs in zip(job_ids, RunReader(store, projects).newest(job_ids, whole=False), strict=True):
        if runs and not runs[0].finished_at:
            yield Series(job_id, is_job=True, schedule=None)
