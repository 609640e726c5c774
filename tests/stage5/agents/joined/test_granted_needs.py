"""Small results of needed tasks come with the permission to start. They are what the agent would have asked for."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from redis import Redis

from common.domain.output import TaskOutput, as_text
from common.domain.result import LARGEST_VALUE, Reason, failure, success
from common.domain.task import Task
from common.executors.commands import CommandRunner
from common.executors.context import ExecutorContext
from stage1_mvp.agent.running_tasks import CancelToken
from stage5_ops.agents.gateway.manager.needs import MAX_GRANTED_BYTES, MAX_GRANTED_NEEDS
from tests.stage5.agents.joined.in_process import AGENT, BOOT, INFO, Joined, ended

pytestmark = pytest.mark.long


class Machine(Joined):
    def __init__(self, redis: Redis, work_dir: Path) -> None:
        super().__init__(redis)
        self.leases.take(AGENT, BOOT, 3600, INFO)
        self.commands = CommandRunner(ExecutorContext(work_dir, needed=self.backend.needed_results))

    def ran(self, task_id: str, output: str, *, ok: bool = True, **fields: object) -> None:
        result = replace(success(), returned_json="[1]") if ok else failure(Reason.EXIT_CODE, "no", exit_code=3)
        self.store.report([ended(self.running(task_id, **fields), output, result=result)], AGENT)

    def waits(self, task_id: str, *needs: str, **stored: Any) -> None:
        """Assign a task that needs others, and has these fields in its hash."""
        self.assigned.add([self.assign(task_id)[:2]])
        self.store.redis.hset(f"task:{task_id}", mapping={"needs": json.dumps(needs), **stored})

    def start(self) -> list[Task]:
        """Start the waiting tasks with one request. Afterwards `sent` has only later requests."""
        tasks = list(self.inbox.take(10, 0))
        self.sent.clear()
        return tasks

    def folder(self, task: Task) -> Path:
        folder, _ = self.commands.write_needs(task, CancelToken())
        assert folder
        return folder

    def files(self, task: Task) -> dict[str, bytes]:
        folder = self.folder(task)
        return {str(file.relative_to(folder)): file.read_bytes() for file in folder.glob("*/*") if file.exists()}


@pytest.fixture
def machine(redis: Redis, tmp_path: Path) -> Machine:
    return Machine(redis, tmp_path)


def test_tasks_that_start_together_make_no_request_and_share_no_file(machine: Machine) -> None:
    machine.ran("list", as_text(b"\xff\x00\xc3"))
    for task_id in "abc":
        machine.waits(task_id, "list")
    first, second, third = machine.start()
    written_before = machine.folder(second)
    for file in machine.folder(first).glob("*/*"):
        file.write_text("changed")

    assert (written_before / "list/output").read_bytes() == b"\xff\x00\xc3"
    assert machine.files(third) == {
        "list/status": b"SUCCESS\n",
        "list/exitCode": b"0\n",
        "list/returned": b"[1]\n",
        "list/log": b"\xff\x00\xc3",
        "list/output": b"\xff\x00\xc3",
    }
    assert machine.sent == []


def test_each_start_gets_the_present_result(machine: Machine, redis: Redis) -> None:
    def output_for(task_id: str) -> bytes:
        machine.waits(task_id, "list")
        return machine.files(*machine.start())["list/output"]

    machine.ran("list", "first", ok=False)
    assert output_for("a") == b"first"
    machine.store.retry(["list"], "test")
    assert output_for("b") == b""
    machine.ran("list", "retried")
    assert output_for("c") == b"retried"
    # After a restore or a deletion, the same id and attempt can have another result, even in another project.
    redis.delete(*redis.keys("task:list*"))
    machine.ran("list", "other")
    assert output_for("d") == b"other"


def test_tasks_that_start_together_get_only_their_own_input(machine: Machine, redis: Redis) -> None:
    machine.ran("ours.list", "ours")
    machine.ran("theirs.list", "theirs")
    redis.hset("task:ours.list", "artifacts:1", "{}")
    redis.hdel("task:ours.list", "trusted")
    machine.waits("a", "ours.list", workflow="ours")
    machine.waits("b", "ours.list", workflow="ours", input="trusted")
    machine.waits("c", "theirs.list", workflow="theirs")
    machine.waits("d", "ours.list")
    *steps, outside = machine.start()

    assert [machine.files(step)["list/output"] for step in steps] == [b"ours", b"", b"theirs"]
    uploads = [step.granted_needs and step.granted_needs.uploads for step in steps]
    assert uploads == [[("ours.list", "list", 1)], [], []]
    assert machine.files(outside)["ours.list/output"] == b"ours"


@pytest.mark.parametrize(
    ("field", "value"),
    [("reason", "SKIPPED"), ("stub", "1"), ("gaps", '"masked"'), ("returned", "1" * (LARGEST_VALUE + 1))],
    ids=["skipped", "archived", "masked", "large value"],
)
def test_unusual_results_are_the_same_as_by_request(machine: Machine, redis: Redis, field: str, value: str) -> None:
    output = TaskOutput(1024)
    output.write(b"line\n" * 1000)
    machine.ran("cut", output.finish()[1], output_limit=1024)
    machine.ran("list", "text")
    redis.hset("task:list", field, value)
    machine.waits("a", "list", "deleted", "cut")
    (task,) = machine.start()
    files = machine.files(task)

    assert machine.sent == []
    assert "cut/truncated" in files
    assert files == machine.files(replace(task, granted_needs=None))


def test_large_late_and_damaged_results_keep_no_task_from_starting(machine: Machine, redis: Redis) -> None:
    machine.ran("large", "x" * MAX_GRANTED_BYTES)
    for need in ("late", "bad-code", "bad-value", "small"):
        machine.ran(need, "text")
    redis.hset("task:late", "logBytes", 8)
    redis.hset("task:bad-code", "exitCode", "x")
    redis.hset("task:bad-value", "returned", b'"\xff"')
    redis.set("task:bad-key", "x")
    for need in ("large", "late", "bad-code", "bad-value", "bad-key"):
        machine.waits(f"after-{need}", need, "small")
    machine.waits("after-many", *map(str, range(MAX_GRANTED_NEEDS)))
    machine.waits("after-small", "small")
    tasks = machine.start()
    redis.append(machine.store.keys.log("late", 1), " end")

    assert [bool(task.granted_needs) for task in tasks] == [False] * 6 + [True]
    assert machine.files(tasks[0])["large/output"] == b"x" * MAX_GRANTED_BYTES
    assert machine.files(tasks[1])["late/output"] == b"text end"
