"""FakeScheduler: assigns tasks like a scheduler of stage 3. It stores who has a task, then sends a message."""

import json
import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from kazoo.exceptions import NoNodeError

from dts_tools.course.check_run import CheckRun
from dts_tools.course.expectations import Expectation
from dts_tools.course.misplaced import misplaced_node
from dts_tools.course.shell_commands import send_command
from dts_tools.course.tasks import JournaledTask

if TYPE_CHECKING:
    from dts_tools.course.bus import CourseBus


@dataclass(slots=True)
class FakeScheduler:
    """Assigns tasks to one agent."""

    trial: CheckRun
    agent: str = "agent-1"

    def boot(self) -> str:
        """Return the boot that the agent has registered, or ''."""
        zookeeper = self.trial.servers.zookeeper
        try:
            found = json.loads(zookeeper.get(f"/live-agents/{self.agent}")[0]) if zookeeper else {}
            return str(found["boot"])
        except NoNodeError, ValueError, TypeError, KeyError:
            return ""

    def registered(self, but: str = "") -> Expectation:
        """Expect that the agent has registered a boot other than `but`."""

        def look() -> tuple[bool, str]:
            boot = self.boot()
            return boot not in ("", but), f'{{"boot": "{boot}"}}' if boot else ""

        expected = f'{{"boot": "…"}}{f"  ≠ {but}" if but else ""}'
        path = f"/live-agents/{self.agent}"
        cause = partial(misplaced_node, self.trial.servers.zookeeper, path)
        return Expectation(expected, look, f"zkCli.sh get {path}", cause)

    def assign(self, task: JournaledTask, boot: str, attempt: int = 1) -> JournaledTask:
        """Store that the agent has this task, and send the message."""
        self.assign_all([task], boot, attempt)
        return task

    def assign_all(self, tasks: Sequence[JournaledTask], boot: str, attempt: int = 1) -> None:
        """Store that the agent has these tasks, and send one message for all of them."""
        for task in tasks:
            self.store(task, boot, attempt)
        order = compact(bus_of(self.trial).order(self.agent, boot, *((task.id, attempt) for task in tasks)))
        self.trial.did(send_command(f"task-dispatch-topic.{self.agent}", order.encode()))

    def store(self, task: JournaledTask, boot: str, attempt: int = 1) -> JournaledTask:
        """Store that the agent has this task."""
        fields = ["status", "SCHEDULED", "attempt", str(attempt), "agent", self.agent, "boot", boot]
        self.trial.redis.hset(task.key, items=["taskId", task.id, "content", task.content, *fields])
        text = " ".join(fields)
        self.trial.did(f"redis-cli HSET {task.key} content {shlex.quote(task.shown)} {text}")
        return task


def compact(message: str | bytes) -> str:
    """Return a message in the form that is shown."""
    return json.dumps(json.loads(message), ensure_ascii=False, separators=(",", ":"))


def bus_of(trial: CheckRun) -> CourseBus:
    """Return the connection to the Kafka of this check."""
    assert trial.servers.bus  # noqa: S101  the checks of this stage start one
    return trial.servers.bus
