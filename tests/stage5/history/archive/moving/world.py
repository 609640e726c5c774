"""A store with an archive, and the moves that tests make in it."""

import random
from dataclasses import replace
from typing import Any

from redis import Redis

from common.domain.attempt import LogChunk
from common.domain.result import Reason, failure, success
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.features.workflows.workflow import Workflow
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from stage5_ops.history.archive.keys import ArchiveKeys
from stage5_ops.history.archive.moving.mover import Mover, Timing
from stage5_ops.history.archive.objects import StoredOutput, read_output
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.store import ArchivedStore
from stage5_ops.history.archive.sql.records import ArchivedTask
from tests.support.task_driver import AGENT, BOOT, TaskDriver

KEEP_ALL = Timing(output=1000)
OUTPUT_LEAVES = Timing(output=0)
HASH_LEAVES = Timing(output=0, retention=0)
STUB_LEAVES = Timing(output=0, retention=0, stubs=0)
ALL_LEAVES = replace(STUB_LEAVES, archive=-1)
LONG = random.Random(1).randbytes(50_000).hex()
"""Output that becomes an object."""


class World:
    def __init__(self, redis: Redis, keys: Keys, archive: Archive) -> None:
        self.redis, self.keys, self.own, self.archive = redis, keys, ArchiveKeys(keys), archive
        self.plain, self.store = TaskStore(redis, keys), ArchivedStore(redis, keys, archive=archive)
        self.driver = TaskDriver(self.plain, Leases(redis, keys))

    def mover(self, timing: Timing = KEEP_ALL, name: str = "m1") -> Mover:
        return Mover(self.store, self.archive, name, timing)

    def settle(self, timing: Timing = KEEP_ALL) -> None:
        self.mover(timing).settle()

    def ended(self, task_id: str, output: str = "done\n", *, fails: bool = False, **spec: Any) -> Task:
        """Submit a task and run it. Returns it as its agent had it."""
        self.driver.submit(task_id, **spec)
        return self.run(task_id, output, fails=fails)

    def run(self, task_id: str, output: str = "done\n", *, fails: bool = False) -> Task:
        while self.plain.promote("leader"):
            pass
        (task,) = self.plain.claim(AGENT, BOOT, 1) or ()
        assert task.task_id == task_id
        result = failure(Reason.EXIT_CODE, "no", exit_code=1) if fails else success("", 0)
        result = replace(result, output=output[:4000], output_bytes=len(output))
        assert self.driver.report(task_id, result, output)[0] is Answer.OK
        self.plain.promote("leader")
        return task

    def workflow(self, workflow_id: str, **tasks: dict[str, Any]) -> Answer:
        workflow = Workflow.model_validate({"tasks": {name: {"content": "true", **one} for name, one in tasks.items()}})
        return self.store.put_workflow(workflow_id, workflow, "tester").answer

    def late(self, task: Task, offset: int, text: str) -> Answer:
        return self.plain.log([LogChunk(task, offset, text)], AGENT)[0]

    def hash(self, task_id: str) -> dict[Any, Any]:
        return self.redis.hgetall(self.keys.task(task_id))

    def status(self, task_id: str) -> Status:
        return Status(self.hash(task_id)["status"])

    def row(self, task_id: str) -> ArchivedTask:
        return self.archive.tables.newest([task_id])[task_id]

    def archived_logs(self, task_id: str) -> dict[int, bytes]:
        return {
            one.attempt: read_output(self.archive.objects, StoredOutput(one.size, one.key, one.data))
            for one in self.row(task_id).outputs
        }

    def counts(self) -> dict[str, int]:
        """Return how many tasks are only in the archive."""
        return {str(status): int(n) for status, n in self.redis.hgetall(self.own.counts).items() if int(n)}

    def task_keys(self) -> set[str]:
        """Return the keys of tasks, workflows and requests, without the namespace."""
        names = (str(key).removeprefix(self.keys.namespace) for key in self.redis.scan_iter())
        return {name for name in names if name.startswith(("task:", "workflow:", "request:"))}
