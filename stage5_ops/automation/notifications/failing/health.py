"""Answers "is this job failing?" for the start page, the lists of jobs and `dts status`."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from common.features.schedules import stage5
from common.features.stage5.teams.names import Names
from common.store.tasks import TaskStore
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


@dataclass(frozen=True, slots=True)
class Health:
    """The jobs and schedules that need a person. A separate schedule of a job has its own entries."""

    faults: Sequence[FailingJob]
    """Those whose newest result is a failure or a missed time, also paused ones, by name."""
    held_up: Sequence[Series]
    """Those that a problem keeps from running. `dts status` shows that problem."""

    @property
    def active_faults(self) -> list[FailingJob]:
        return [fault for fault in self.faults if not fault.is_paused]

    @property
    def failing(self) -> list[Series]:
        """All that count as failing. One can be listed twice."""
        return [*(fault.series for fault in self.active_faults), *self.held_up]

    @property
    def failing_owners(self) -> set[str]:
        """The failing jobs, with those of failing schedules, and the failing schedules that have no job."""
        return {series.owner for series in self.failing}

    @property
    def unrecovered(self) -> set[str]:
        """The jobs and schedules whose last failure still counts, also paused ones, and the jobs of these schedules."""
        failed = [fault.series for fault in self.faults if not fault.is_missed]
        return {series.id for series in failed} | {series.owner for series in failed}


def read_health(store: TaskStore, projects: frozenset[str] | None) -> Health:
    """Return the health of these projects, or of all. Raises Unavailable."""
    schedules = read_schedule_results(store, projects)
    failures = last_failures(store, projects, schedules)
    failed = {failure.series.key(store.keys) for failure in failures}
    missed = [fault for fault in _missed(store, projects, schedules) if fault.series.key(store.keys) not in failed]
    faults = sorted([*failures, *with_pauses(store, missed)], key=lambda fault: fault.series.id)
    return Health(faults, [*_held_up_schedules(store, schedules), *_held_up_jobs(store, projects)])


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
