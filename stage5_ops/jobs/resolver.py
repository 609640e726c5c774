"""The part of this plug-in that schedules and workflows call if they name a job. Internal."""

from common.domain.errors import InvalidSchedule, InvalidWorkflow
from common.domain.job_run import job_of
from common.domain.schedules.runs import PendingRun
from common.domain.schedules.schedule import Schedule
from common.domain.task import Submission
from common.domain.versions import JOBS
from common.domain.workflows.workflow import Workflow
from common.service.secrets import require_secrets
from common.store.tasks import TaskStore
from stage5_ops.jobs.references.checks import ANY_TIME, stored_jobs
from stage5_ops.jobs.references.runs import resolve_workflow, scheduled_run
from stage5_ops.jobs.runs import RunRequest


class Resolver:
    """Implements common.service.job_references.JobReferences. Each call reads the jobs again."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store

    def accept_schedule(self, schedule_id: str, schedule: Schedule) -> None:
        self._store.require([JOBS], InvalidSchedule)
        self.scheduled_run(schedule, schedule_id, ANY_TIME)

    def scheduled_run(self, schedule: Schedule, schedule_id: str, turn: PendingRun) -> Submission | Workflow:
        # Secrets are left to the start gate: a run that fails there is noticed, and sends its notifications.
        return scheduled_run(stored_jobs(self._store), schedule, schedule_id, turn)

    def resolve(self, workflow: Workflow, by: str) -> Workflow:
        self._store.require([JOBS], InvalidWorkflow)
        resolved = resolve_workflow(stored_jobs(self._store), workflow, RunRequest("", by, self._store.now()))
        for task in resolved.tasks.values():
            if run := job_of(task):
                require_secrets(self._store, [task], InvalidWorkflow, run.job_id)
        return resolved


RESOLVER = Resolver
