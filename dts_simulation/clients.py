"""How the simulated clients reach dts: through an API, or through the store."""

from collections.abc import Sequence
from typing import Any

from common.domain.errors import Unanswered
from common.domain.ids import IdGenerator
from common.domain.responses import ChangeResult
from common.domain.status import Answer
from common.domain.task import Submission
from common.features.schedules.operations import StoreSchedules
from common.features.schedules.schedule import Schedule
from common.features.workflows.operations import StoreWorkflows
from common.features.workflows.workflow import Workflow
from common.store.tasks import TaskStore
from dts_client.status import Submitted
from dts_simulation.rpc import RpcRouter
from stage5_ops.automation.jobs.model import Job


class ApiClient:
    """Submits and cancels tasks through the APIs in turn."""

    def __init__(self, exchange: RpcRouter, apis: Sequence[str]) -> None:
        self._exchange, self._apis, self._turn = exchange, apis, 0

    def submit(self, submissions: Sequence[Submission], by: str) -> list[Submitted]:
        found: list[Submitted] = self._request("submit_all", (submissions, by))
        return found

    def cancel(self, task_ids: Sequence[str], by: str) -> list[Answer]:
        found: list[Answer] = self._request("cancel", (task_ids, by))
        return found

    def retry(self, task_ids: Sequence[str], by: str) -> list[Answer]:
        found: list[Answer] = self._request("retry", (task_ids, by))
        return found

    def put_schedule(self, schedule_id: str, schedule: Schedule, by: str) -> ChangeResult:
        found: ChangeResult = self._request("put_schedule", (schedule_id, schedule, by))
        return found

    def submit_workflow(self, workflow_id: str, workflow: Workflow, by: str) -> Submitted:
        found: Submitted = self._request("submit_workflow", (workflow_id, workflow, by))
        return found

    def release(self, job_id: str, job: Job, request_id: str) -> str:
        """Store a job with a workflow, start it, and return the id of the run. It can be repeated."""
        self.put_job(job_id, job)
        return str(self._request("run_job", (job_id, {}, "client/ann", request_id))["workflowId"])

    def put_job(self, job_id: str, job: Job) -> None:
        """Store a job as an admin."""
        self._request("put_job", (job_id, job, "client/ann", "", None, True))

    def approve_all(self) -> None:
        """Approve the open requests as a second person."""
        for request in self._request("approvals", (100,))["approvals"]:
            self._request("approve_task", (request["taskId"], "client/bob", "", request["askedAt"]))

    def _request(self, method: str, arguments: Any) -> Any:
        self._turn += 1
        try:
            return self._exchange.ask(self._apis[self._turn % len(self._apis)], method, arguments, 4.0)
        except (EOFError, TimeoutError) as error:
            raise Unanswered(f"the API has not answered: {error}") from None


class StoreClient:
    """Submits and cancels tasks in the store. Used in stages without an API."""

    def __init__(self, store: TaskStore, ids: IdGenerator) -> None:
        self._store, self._ids = store, ids

    def submit(self, submissions: Sequence[Submission], by: str) -> list[Submitted]:
        return self._store.submit(submissions, by, self._ids)

    def cancel(self, task_ids: Sequence[str], by: str) -> list[Answer]:
        return self._store.cancel(task_ids, by)

    def retry(self, task_ids: Sequence[str], by: str) -> list[Answer]:
        return self._store.retry(task_ids, by)

    def put_schedule(self, schedule_id: str, schedule: Schedule, by: str) -> ChangeResult:
        return StoreSchedules(self._store).put_schedule(schedule_id, schedule, by)

    def submit_workflow(self, workflow_id: str, workflow: Workflow, by: str) -> Submitted:
        return StoreWorkflows(self._store).submit_workflow(workflow_id, workflow, by)
