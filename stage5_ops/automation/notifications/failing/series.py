"""Series: the runs that count together, which are those of a job, or of a schedule that is no part of one."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

from common.domain.errors import InvalidJob, InvalidSchedule
from common.features.notifications.receivers import Notify
from common.features.schedules.store import StoredSchedule
from common.features.stage5.teams.stored_run import StoredRun
from common.features.workflows.store import StoredWorkflow
from common.store.keys import Keys
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.notifications.audience import parse_receivers
from stage5_ops.automation.notifications.failing.branches import is_schedule
from stage5_ops.automation.notifications.streaks import RUN
from stage5_ops.base.job_keys import JobKeys


class Definition(NamedTuple):
    """The present receivers of a series and of its steps, and whether an admin has stored them."""

    receivers: list[Notify]
    of_steps: dict[str, list[Notify]]
    trusted: bool


@dataclass(frozen=True, slots=True)
class Series:
    """A job's own schedule has the id of the job, and belongs to its series."""

    id: str
    is_job: bool
    schedule: StoredSchedule | None

    @classmethod
    def of_schedule(cls, schedule: StoredSchedule) -> Series:
        return cls(schedule.schedule_id, schedule.owned_by_job, schedule)

    @property
    def job_id(self) -> str:
        """The job that it runs, or ''."""
        if self.is_job or not self.schedule:
            return self.id
        return str(json_object(self.schedule.spec_json).get("job") or "")

    @property
    def owner(self) -> str:
        """The name under which its open work is stored."""
        return self.job_id or self.id

    def has_started(self, run_id: str, started_by: str) -> bool:
        """Return whether one of its runs is for a time of its schedule, also as the new run of a repair."""
        return bool(RUN.fullmatch(run_id) or (self.schedule and started_by == f"schedule:{self.id}"))

    def key(self, keys: Keys) -> str:
        """Return the hash that has its record."""
        return JobKeys(keys).job(self.id) if self.is_job else keys.schedule(self.id)

    def definition(self, store: TaskStore, defaults: list[Notify]) -> Definition:
        """Return what a new run would have. It has no receivers if the job or schedule is missing or damaged."""
        with suppress(InvalidJob, InvalidSchedule):
            schedule = self.schedule.schedule if self.schedule else None
            stored = JobStore(store).get(self.job_id) if self.job_id else None
            written = stored.job if stored else schedule
            if written and (runs := written.task or written.workflow):
                own = runs.notify or (schedule.notify if schedule else None)
                steps = written.workflow.tasks if written.workflow else {}
                return Definition(
                    parse_receivers(own) or defaults,
                    {name: parse_receivers(step.notify) for name, step in steps.items() if step.notify},
                    trusted=any(part and part.trusted for part in (stored, self.schedule)),
                )
        return Definition([], {}, trusted=False)


def own_schedule_id(store: TaskStore, job_id: str, started_by: str) -> str:
    """Return the schedule that has started a run, if it runs this job itself; '' for a follower. Raises Unavailable.

    The id of a repair's new run does not name its schedule.
    """
    if not is_schedule(started_by):
        return ""
    (schedule,) = store.schedules([started_by.removeprefix("schedule:")])
    return schedule.schedule_id if schedule and Series.of_schedule(schedule).job_id == job_id else ""


def find_series(store: TaskStore, run_id: str, run: StoredRun, project_of: Callable[[str], str]) -> Series | None:
    """Return the series of a whole run. Child runs and the runs that tasks submit have none."""
    if run.submitted_by or (isinstance(run, StoredWorkflow) and run.parent):
        return None
    scheduled = RUN.fullmatch(run_id)
    schedule_id = scheduled[1] if scheduled else own_schedule_id(store, run.job_id, run.job_started_by)
    name = schedule_id or run.job_id
    # The earlier runs of an adopted job stay in `default`.
    if not name or project_of(name) != run.project:
        return None
    (schedule,) = store.schedules([name])
    if schedule_id and schedule:
        # Anybody can use the id of a scheduled run. That is no run of the job.
        return Series(name, schedule.owned_by_job and name == run.job_id, schedule)
    if name != run.job_id:
        return None
    return Series(name, is_job=True, schedule=schedule if schedule and schedule.owned_by_job else None)
