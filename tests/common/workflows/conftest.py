"""Workflows in a store, whose tasks run and end when the test says so."""

import os
from collections.abc import Iterator
from typing import Any

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.result import Reason, failure, success
from common.domain.status import Answer
from common.features.workflows.workflow import Workflow
from common.service.store_service import StoreService
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from tests.support.store_invariants import assert_consistent
from tests.support.task_driver import AGENT, BOOT, TaskDriver

NIGHTLY = {
    "extract": {"content": "./extract.sh"},
    "check": {"content": "./check.sh", "retries": 1, "retryDelay": 0},
    "load": {"content": "./load.sh", "needs": ["extract", "check"]},
    "alarm": {"content": "./alarm.sh", "needs": ["load"], "when": "failure"},
}


def seeds(variable: str, few: int) -> range:
    """Return the numbers of the seeds to play: the first `few`, or as the variable says, like 1000 or 200-300."""
    first, _, last = os.environ.get(variable, str(few)).rpartition("-")
    return range(int(first or 0), int(last))


class WorkflowHarness:
    """One workflow, `nightly`. Whatever is ready is taken by an agent, as in stage 1."""

    keys = Keys()

    def __init__(self, redis: Redis) -> None:
        self.redis, self.store = redis, TaskStore(redis, self.keys)
        self.service = StoreService(self.store, IdGenerator(SystemClock()))
        self.life = TaskDriver(self.store, Leases(redis, self.store.keys))

    def submit(self, tasks: dict[str, Any] | None = None, workflow_id: str = "nightly") -> Answer:
        workflow = Workflow.of({"tasks": tasks or NIGHTLY})
        return self.service.submit_workflow(workflow_id, workflow, "tester").answer

    def judges(self) -> None:
        """Whoever judges does so until nothing is left to do."""
        while self.store.promote("judge") == 200:
            pass

    def takes(self) -> list[str]:
        """The agent takes all that is ready; returns their names."""
        self.judges()
        return sorted(task.task_id.removeprefix("nightly.") for task in self.store.claim(AGENT, BOOT, 200) or ())

    def ends(self, name: str, *, well: bool = True, output: str = "") -> None:
        """A task that runs ends."""
        result = success() if well else failure(Reason.EXIT_CODE, "exit code 1", exit_code=1)
        answer, _ = self.life.report(f"nightly.{name}", result, output)
        assert answer is Answer.OK

    def shown(self) -> dict[str, Any]:
        found = self.service.workflow("nightly")
        assert found
        return found

    @property
    def status(self) -> str:
        return str(self.shown()["status"])

    def stands(self) -> dict[str, str]:
        """The status of each task; of a skipped one SKIPPED."""
        return {one["name"]: "SKIPPED" if one["skipped"] else str(one["status"]) for one in self.shown()["tasks"]}


@pytest.fixture
def flow(redis: Redis) -> Iterator[WorkflowHarness]:
    flow = WorkflowHarness(redis)
    yield flow
    assert_consistent(redis, flow.store.keys)
