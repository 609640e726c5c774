"""RunSorter: finds the branch of a run, and the other branches that its success ends.

Messages, reminders and `dts status` all use it, so that they agree.
"""

from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime
from functools import cached_property, lru_cache

from common.domain.errors import InvalidJob, InvalidSchedule
from common.features.schedules.schedule import Schedule
from common.features.schedules.store import StoredSchedule
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.chains import Chains
from stage5_ops.automation.jobs.errors import InvalidParams
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.store import MAX_CACHED, JobStore, StoredJob
from stage5_ops.automation.jobs.values import resolve_values
from stage5_ops.automation.notifications.failing.branches import (
    IN_JOB,
    MAIN,
    OTHER_PARAMS,
    followed_schedule,
    follower_branch,
    is_of_job,
    is_schedule,
)
from stage5_ops.automation.notifications.failing.rule import Others, Result
from stage5_ops.automation.notifications.failing.series import Series
from stage5_ops.automation.notifications.record import Record
from stage5_ops.base.work import Work

ANY_TIME = datetime(2000, 1, 1, tzinfo=UTC)


class RunSorter:
    """It reads definitions only when it needs them. Its methods raise Unavailable."""

    def __init__(self, store: TaskStore, series: Series, job: StoredJob | None = None) -> None:
        """`job` is that of the series, if the caller has read it already."""
        self._store = store
        self._job = job
        self._series = series
        self.unplanned = OTHER_PARAMS if series.is_job and series.schedule else MAIN
        """The branch of the runs by hand that no schedule repeats."""

    @cached_property
    def usual_work(self) -> Work | None:
        """That of the schedule, or without one that of the defaults. None if a definition is damaged."""
        return self._work_of(self._series.schedule)

    def branch_of(self, run_id: str, started_by: str, params: Mapping[str, object]) -> str:
        if not self._series.is_job:
            return self._series.id
        if self._series.has_started(run_id, started_by):
            return MAIN
        if is_schedule(started_by):
            return follower_branch(started_by)
        if params and self._series.schedule and Work.without_dates(params) != self.usual_work:
            return OTHER_PARAMS
        return MAIN

    def is_unplanned(self, branch: str) -> bool:
        """Return whether no schedule repeats the runs of a branch. Then any success of the job ends its failures."""
        if schedule_id := followed_schedule(branch):
            return not self._follows(schedule_id)
        return branch in (self.unplanned, OTHER_PARAMS)

    def split(self, success: Result, own: str, records: Mapping[str, Record]) -> Others:
        """Sort the records of the other branches by whether a success in the branch `own` ends their failures."""
        others = Others([], [])
        for branch, record in records.items():
            if success.position >= record.newest and self._ends(success, own, branch, record):
                others.ended.append(record)
            else:
                others.unchanged.append(record)
        return others

    def _ends(self, success: Result, own: str, branch: str, record: Record) -> bool:
        if is_of_job(own) and self.is_unplanned(branch):
            return True
        if success.is_scheduled and record.is_scheduled:
            # Two schedules could take turns for ever.
            return False
        if success.repeats(record):
            return True
        if branch == MAIN or branch.startswith(IN_JOB):
            return False
        # The parameters of this separate schedule may have been corrected.
        (schedule,) = self._store.schedules([branch])
        return schedule is not None and success.work == self._work_of(schedule)

    def _work_of(self, schedule: StoredSchedule | None) -> Work | None:
        job = self._job or JobStore(self._store).get(self._series.job_id)
        if not job:
            return None
        schedule_json = schedule.spec_json if schedule else None
        is_short = len(job.spec_json) + len(schedule_json or "") <= MAX_CACHED
        work_of = _cached_work if is_short else _planned_work
        return work_of(job.spec_json, schedule_json)

    def _follows(self, schedule_id: str) -> bool:
        """Return whether the schedule still starts the job, through any number of followers."""
        (schedule,) = self._store.schedules([schedule_id])
        followed = Chains(self._store).leaders(self._series.job_id)
        return schedule is not None and Series.of_schedule(schedule).job_id in followed


def _planned_work(job_json: str, schedule_json: str | None) -> Work | None:
    """Return the work that a schedule gives a job, or without one that of the defaults. None if one is damaged."""
    with suppress(InvalidJob, InvalidSchedule, InvalidParams):
        params = Job.parse(job_json).params
        given = {} if schedule_json is None else Schedule.parse(schedule_json).params
        known = {name: param for name, param in params.items() if name in given or not param.required}
        return Work.without_dates(resolve_values(known, given, ANY_TIME, stored=given))
    return None


_cached_work = lru_cache(2048)(_planned_work)
