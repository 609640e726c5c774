"""A store with an agent, whose leader and resolver work only when a test says so."""

import json
import re
from dataclasses import replace
from typing import Any

from redis import Redis

from common.domain.result import Reason, Result, failure, success
from common.domain.status import Answer
from common.domain.task import Task
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.features.workflows.admission import admit_run, store_workflow
from common.features.workflows.workflow import Workflow
from common.store.tasks import TaskStore
from common.text.timestamps import from_ms, to_ms
from dts_tools.doctor.history.checker import CheckSettings
from dts_tools.doctor.history.store_scan import RecordPaths, check_all_histories
from stage5_ops.agents.secrets.results import ResultMasker
from stage5_ops.automation.approvals.operations import StoreApprovals
from stage5_ops.automation.jobs.flows.resolver import StepResolver
from stage5_ops.automation.jobs.flows.services import create_kinds
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from tests.stage5.console.conftest import ConsoleBackend
from tests.stage5.console.sample_schedules import failed

SECRET = "correct-horse"
ANN, BOB, ROOT = "api-1/ann", "api-1/bob", "api-1/root"


def workflow(tasks: dict[str, dict[str, Any]]) -> dict[str, Any]:
    """Return a workflow. By default, the command of a task that names no job is ./NAME."""
    return {
        "tasks": {name: task if "job" in task else {"content": f"./{name}", **task} for name, task in tasks.items()}
    }


def returning(value: Any) -> Result:
    """Return a success as an agent reports it for a task with the secret SECRET."""
    return ResultMasker([SECRET]).result(replace(success(), returned_json="" if value is None else json.dumps(value)))


def set_limits(store: TaskStore, **limits: Any) -> None:
    store._limits = replace(store._limits, **limits)


class Flows:
    def __init__(self, redis: Redis) -> None:
        self.backend = backend = ConsoleBackend(redis)
        self.redis, self.keys, self.store, self.service = redis, backend.keys, backend.store, backend.service
        self.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 10**6)
        self.jobs, self.approvals = StoreJobs.on(self.service), StoreApprovals.on(self.service)
        self.kinds = create_kinds(self.store, "manager-1")
        self.resolver = StepResolver(self.store, "manager-1", self.kinds)
        backend.agent()

    def submit(self, tasks: dict[str, dict[str, Any]], id: str = "w") -> str:  # noqa: A002
        admitted = admit_run(self.store, Workflow.of(workflow(tasks)))
        assert store_workflow(self.store, id, admitted, ANN).answer is Answer.OK
        return id

    def put_job(self, document: dict[str, Any], *, admin: bool = True) -> None:
        """`document` has a `jobId`."""
        assert self.jobs.put_job(document["jobId"], Job.of(document), ROOT if admin else ANN, admin=admin).answer.done

    def put_flow(self, job_id: str, tasks: dict[str, dict[str, Any]], **params: Any) -> None:
        self.put_job({"jobId": job_id, "params": params, "workflow": workflow(tasks)})

    def put_doubling_jobs(self, count: int) -> str:
        """Store jobs that each name the next twice, and return the first."""
        self.put_flow(f"j{count}", {"a": {}})
        for number in range(count - 1, 0, -1):
            self.put_flow(f"j{number}", {name: {"job": f"j{number + 1}"} for name in "ab"})
        return "j1"

    def run(self, job_id: str, **params: Any) -> str:
        started = self.jobs.run_job(job_id, params, ANN)
        return str(started.get("taskId") or started["workflowId"])

    def settle(self) -> None:
        """Let the leader and the resolver work until neither has anything to do."""
        while self.store.promote("leader") or self.resolver.resolve_due():
            pass

    def turns(self, count: int) -> None:
        for _ in range(count):
            self.store.promote("leader")
            self.resolver.resolve_due()

    def count(self) -> int:
        """Return how many tasks exist."""
        return int(self.redis.zcard(self.keys.all_tasks))

    def ready(self) -> list[str]:
        """Settle, and return the tasks that wait for an agent."""
        self.settle()
        return sorted(map(str, self.redis.zrange(self.keys.pending, 0, -1)))

    def finish(self, task_id: str, returned: Any = None, *, ok: bool = True, settle: bool = True) -> None:
        """Run a ready task to its end."""
        assert task_id in self.ready()
        good, agent = returning(returned), self.task(task_id).spec.labels.get("dts.agent", "agent-1")
        self.backend.ends(
            self.backend.run(task_id, agent), good if ok else failure(Reason.EXIT_CODE, "exit code 1", exit_code=1)
        )
        if settle:
            self.settle()

    def finish_all(self, returned: Any = None) -> None:
        while ready := self.ready():
            self.finish(ready[0], returned)

    def task(self, task_id: str) -> Task:
        found = self.store.get(task_id)
        assert found
        return found

    def error(self, task_id: str) -> str:
        result = self.task(task_id).result
        return result.error if result else ""

    def violations(self) -> list[str]:
        report = check_all_histories((self.redis, self.keys), CheckSettings(0), RecordPaths())
        return [f"{found.invariant.name} {found.seen}" for outcome in report.outcomes for found in outcome.violations]

    def backdate(self, seconds: float) -> None:
        """Move all starts, ends, requests and waits into the past, as if these seconds had passed."""

        def earlier(stamp: re.Match[str]) -> str:
            return from_ms(to_ms(stamp[0]) - 1000 * seconds)

        for key in set(self.redis.scan_iter(_type="hash", count=1000)):
            for name in ("startedAt", "finishedAt", "approval", "manualWaits"):
                if text := self.redis.hget(key, name):
                    self.redis.hset(key, name, re.sub(r"[\d-]{10}T[\d:.]{12}Z", earlier, str(text)))

    def work(self, task_id: str, seconds: float, *, ok: bool = True) -> None:
        """Run a ready task that takes these seconds."""
        assert task_id in self.ready()
        attempt = self.backend.run(task_id, self.task(task_id).spec.labels.get("dts.agent", "agent-1"))
        self.backdate(seconds)
        self.backend.ends(attempt, None if ok else failed(1, "Error: the disk is full"))
        self.settle()

    def let_time_pass(self) -> None:
        """Make all delayed tasks due."""
        for task_id in self.redis.zrange(self.keys.delayed, 0, -1):
            self.redis.zadd(self.keys.delayed, {str(task_id): 0})
