"""A store with jobs, and a leader with a clock that the test sets."""

from typing import Any

import pytest

from common.domain.status import Answer
from common.domain.task import Task
from common.features.schedules.schedule import Schedule
from common.features.stage5.jobs.job_run import JobRun
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.features.workflows.workflow import Workflow
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.jobs.store import JobStore, Writer
from tests.common.schedules.conftest import ScheduleHarness, harness
from tests.stage5.automation.jobs.conftest import REPORT

__all__ = ["harness"]

HOURLY = {"cron": "0 * * * *", "overlap": "allow"}
YESTERDAY = {"day": "yesterday"}


class System:
    """It has the job `report`. The time is 2027-03-01T00:00Z."""

    def __init__(self, harness: ScheduleHarness) -> None:
        self.leader, self.store, self.service = harness, harness.store, harness.service
        self.jobs = StoreJobs.on(self.service)
        self.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 10**6)
        self.put_job()

    def put_job(self, job_id: str = "report", **fields: Any) -> None:
        job = Job.of(REPORT | fields if job_id == "report" else fields)
        assert self.jobs.put_job(job_id, job, "ann", admin=True).answer.done

    def delete_unchecked(self, job_id: str) -> None:
        """As if the deletion had been checked just before a schedule named the job."""
        assert JobStore(self.store).delete(job_id, Writer("ann")) is Answer.OK

    def put_schedule(self, schedule_id: str = "sales", **fields: Any) -> None:
        runs = {} if "workflow" in fields or "task" in fields else {"job": "report", "params": YESTERDAY}
        assert self.service.put_schedule(schedule_id, Schedule.of(HOURLY | runs | fields), "ann").answer.done

    def schedule(self, schedule_id: str = "sales") -> dict[str, Any]:
        found = self.service.schedule(schedule_id)
        assert found
        return found

    def submit(self, tasks: dict[str, Any], workflow_id: str = "w") -> Answer:
        return self.service.submit_workflow(workflow_id, Workflow.of({"tasks": tasks}), "bob").answer

    def task(self, task_id: str) -> Task:
        found = self.store.get(task_id)
        assert found
        return found

    def run_of(self, task_id: str) -> JobRun:
        found = self.task(task_id).job
        assert found
        return found

    def runs(self, job_id: str = "report") -> list[str]:
        page = self.jobs.job_runs(job_id, 100) or {"runs": []}
        return sorted(run.get("taskId") or run["workflowId"] for run in page["runs"])


@pytest.fixture
def system(harness: ScheduleHarness) -> System:
    return System(harness)
