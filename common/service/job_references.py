"""The hook for schedules and workflows that name a job. The plug-in stage5_ops.jobs implements it. Internal."""

from collections.abc import Callable
from functools import cache
from typing import Protocol, cast

from common.domain.errors import Rejected
from common.domain.schedules.runs import PendingRun, build_run
from common.domain.schedules.schedule import Schedule
from common.domain.task import Submission
from common.domain.workflows.workflow import Workflow
from common.process.plugins import plugin_modules
from common.store.tasks import TaskStore


class JobReferences(Protocol):
    """Looks up the newest revisions of jobs. All methods raise Unavailable."""

    def accept_schedule(self, schedule_id: str, schedule: Schedule) -> None:
        """Call it before the schedule is stored. Raises InvalidSchedule if it does not fit its jobs."""

    def scheduled_run(self, schedule: Schedule, schedule_id: str, turn: PendingRun) -> Submission | Workflow:
        """Return the task or workflow of one run. Raises InvalidSchedule."""

    def resolve(self, workflow: Workflow, by: str) -> Workflow:
        """Return the workflow with a run in place of each task that names a job. Raises InvalidWorkflow."""


def job_references(store: TaskStore) -> JobReferences:
    """Load the plug-in. Call it only for a schedule or workflow that names a job. Raises Rejected."""
    return _resolver()(store)


@cache
def _resolver() -> Callable[[TaskStore], JobReferences]:
    """Cached, because finding it looks into the folder of each plug-in."""
    for module in plugin_modules("resolver"):
        return cast(Callable[[TaskStore], JobReferences], module.RESOLVER)
    raise Rejected("jobs are not available, because the plug-in `jobs` is not installed; install dts again")


def run_for(store: TaskStore, schedule: Schedule, schedule_id: str, turn: PendingRun) -> Submission | Workflow:
    """Return the task or workflow of one run of any schedule. Raises Rejected if its job can't be started."""
    if schedule.jobs:
        return job_references(store).scheduled_run(schedule, schedule_id, turn)
    return build_run(schedule, schedule_id, turn)
