"""The acts of a scenario. Each one is carried out, and has the command with which a person would do the same."""

import json
import shlex
import threading
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, ClassVar, Protocol

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.messages import StartedAttempt, StatusUpdate
from common.domain.result import Reason, failure
from common.redis_client.connect import redis_errors
from common.store.assign import Assignment
from common.store.leases import Leases
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from dts_tools.demo.engine.names import STATUS_TOPIC, ScenarioNames
from dts_tools.demo.engine.responses import RecordedResponse
from dts_tools.demo.engine.slow_machine import wait_until
from dts_tools.demo.engine.worlds import World
from dts_tools.lab.aliases import LEADER
from dts_tools.lab.clients.kafka_commands import produce
from dts_tools.lab.cluster.bus_tap import BusTap
from dts_tools.lab.errors import WrongState

LEADS_WITHIN = 30.0
"""How long to wait until a scheduler leads, in seconds."""
RELEASE_AFTER = 1
"""The time from the start of a fault to the release of a held task, in seconds."""
NO_COMMAND = ""
"""The command line of an act that nobody could type. The text of its beat describes the act instead."""


class Action(Protocol):
    """An act of a scenario."""

    def command(self, names: ScenarioNames) -> str:
        """Return the command line for it, or NO_COMMAND."""
        ...

    def perform(self, world: World, names: ScenarioNames) -> None:
        """Carry it out. Raises DtsError if that fails."""
        ...


@dataclass(frozen=True, slots=True)
class Push:
    """Pushes a task as JSON into queue:tasks. If it is `torn`, the JSON lacks its end.

    The command of a `held` task waits until it is released. So it still runs when a fault comes, however long the demo
    pauses before that.
    """

    task: str
    content: str
    type: str = "SHELL"
    more: Mapping[str, Any] = field(default_factory=dict)
    torn: bool = False
    held: bool = False

    def command(self, names: ScenarioNames) -> str:
        return names.redis_cli("LPUSH", names.keys.tasks_queue, self._body(names))

    def perform(self, world: World, names: ScenarioNames) -> None:
        with redis_errors():
            world.redis.lpush(names.keys.tasks_queue, self._body(names))

    def _body(self, names: ScenarioNames) -> str:
        wait = f"until [ -e {shlex.quote(str(_go_file(names, self.task)))} ]; do sleep 0.1; done; " if self.held else ""
        values = {"taskId": names.id(self.task), "type": self.type, "content": wait + self.content, **self.more}
        text = json.dumps(values, ensure_ascii=False, separators=(",", ":"))
        return text[:-2] if self.torn else text


@dataclass(frozen=True, slots=True)
class Release:
    """Lets the command of a held task continue."""

    task: str

    def command(self, names: ScenarioNames) -> str:
        return f"touch {shlex.quote(str(_go_file(names, self.task)))}"

    def perform(self, world: World, names: ScenarioNames) -> None:
        _go_file(names, self.task).touch()


def _go_file(names: ScenarioNames, task: str) -> Path:
    return names.home / f"{names.id(task)}.go"


@dataclass(frozen=True, slots=True)
class Cancel:
    """Cancels a task."""

    task: str

    def command(self, names: ScenarioNames) -> str:
        return f"dts cancel {names.id(self.task)}"

    def perform(self, world: World, names: ScenarioNames) -> None:
        TaskStore(world.redis, names.keys).cancel([names.id(self.task)], "person")


@dataclass(frozen=True, slots=True)
class TakeLease:
    """Asks for an agent's lease, like a second process with the same id. The answer is recorded under `name`."""

    name: str
    agent: str

    def command(self, names: ScenarioNames) -> str:
        return NO_COMMAND

    def perform(self, world: World, names: ScenarioNames) -> None:
        taken = Leases(world.redis, names.keys).take(self.agent, "another-boot", 1.0, {})
        names.answers.note(self.name, RecordedResponse("taken" if taken else "refused"))


@dataclass(frozen=True, slots=True)
class AssignLate:
    """Repeats the first assignment of a task in the same term, like a leader whose command arrives late.

    The store's answer is recorded under `name`.
    """

    name: str
    task: str

    def command(self, names: ScenarioNames) -> str:
        return NO_COMMAND

    def perform(self, world: World, names: ScenarioNames) -> None:
        with redis_errors():
            history = [json_object(str(entry)) for entry in world.redis.lrange(names.history(self.task), 0, -1)]
        for entry in [entry for entry in history if entry.get("verb") == "assign"][:1]:
            assignment = Assignment(names.id(self.task), entry["agent"], "")
            ((answer, _),) = TaskStore(world.redis, names.keys).assign([assignment], entry["by"], int(entry["epoch"]))
            names.answers.note(self.name, RecordedResponse(answer.value))


@dataclass(frozen=True, slots=True)
class ForgeResult:
    """Sends the task-managers the forged result of a task, from an agent that does not have it."""

    task: str
    attempt: int = 1

    def command(self, names: ScenarioNames) -> str:
        return names.tell_managers(self._text(names).decode())

    def perform(self, world: World, names: ScenarioNames) -> None:
        _tap(world).tell([self._text(names)])

    def _text(self, names: ScenarioNames) -> bytes:
        of = Attempt(names.id(self.task), self.attempt, "agent-1", "forged")
        end = FinishedAttempt(of, failure(Reason.EXIT_CODE, "forged", exit_code=1), LogChunk(of, 0, ""))
        return StatusUpdate("forger", "forged", 1, [end]).encode()


@dataclass(frozen=True, slots=True)
class SendInvalidMessage:
    """Sends the task-managers an invalid message."""

    text: str

    def command(self, names: ScenarioNames) -> str:
        return names.tell_managers(self.text)

    def perform(self, world: World, names: ScenarioNames) -> None:
        _tap(world).tell([self.text.encode()])


@dataclass(frozen=True, slots=True)
class Replay:
    """Repeats all updates about these tasks: those in Kafka, or otherwise copies made from the tasks."""

    tasks: Sequence[str]

    def command(self, names: ScenarioNames) -> str:
        if names.kafka:
            # In a pipe, the consumer would read the producer's copies, and never end.
            return f'{produce(STATUS_TOPIC, names.kafka)} <<< "$({names.told_managers()})"'
        return NO_COMMAND

    def perform(self, world: World, names: ScenarioNames) -> None:
        tap = _tap(world)
        tap.tell(tap.told() or [self._again(world, names)])

    def _again(self, world: World, names: ScenarioNames) -> bytes:
        store = TaskStore(world.redis, names.keys)
        found = [task for task in store.get_many([names.id(name) for name in self.tasks]) if task and task.result]
        ends = [FinishedAttempt(task, task.result, LogChunk(task, 0, "")) for task in found if task.result]
        return StatusUpdate("replay", "replay", 1, [*(StartedAttempt(end.task, 0.0) for end in ends), *ends]).encode()


def _tap(world: World) -> BusTap:
    if world.tap is None:
        raise WrongState("this stage has no bus")
    return world.tap


@dataclass(frozen=True, slots=True)
class InjectFault:
    """Does something to a member of the cluster: kill, freeze, thaw, stop or start.

    The member can be one of ALIASES, or the agent that has a task: `InjectFault("kill", task="report")`.
    With `writer_of`, it is the task-manager that stored the result of that task.
    `releases` is a held task that continues a moment after the fault has begun: to stop an agent waits for its tasks.
    """

    kind: str
    member: str = ""
    task: str = ""
    releases: str = ""
    writer_of: str = ""

    needs_processes: ClassVar[bool] = False
    """Every fault also works if the whole stage runs in one process."""

    def command(self, names: ScenarioNames) -> str:
        if self.writer_of:
            last_entry = names.redis_cli("LINDEX", names.history(self.writer_of), -1)
            member = f"$({last_entry} | grep -o 'manager-[0-9]*')"
        else:
            member = self.member or f"$({names.redis_cli('HGET', names.task(self.task), 'agent')})"
        fault = f"dts fault {self.kind} {member}"
        return f"{fault} & sleep {RELEASE_AFTER}; {Release(self.releases).command(names)}" if self.releases else fault

    def perform(self, world: World, names: ScenarioNames) -> None:
        registry = world.registry
        if self.member == LEADER and registry:
            # On a busy machine, there may be no leader for a moment. Then wait for the next one.
            wait_until(lambda: registry.leader("scheduler"), within=LEADS_WITHIN, what="a scheduler to lead")
        member = self.member or self._member_of_task(world, names)
        if not self.releases:
            world.fault(self.kind, member)
            return
        release = threading.Timer(RELEASE_AFTER, Release(self.releases).perform, (world, names))
        release.start()
        try:
            world.fault(self.kind, member)
        finally:
            # A task that its agent has left behind must not finish after all.
            release.cancel()

    def _member_of_task(self, world: World, names: ScenarioNames) -> str:
        with redis_errors():
            if self.writer_of:
                return str(json_object(str(world.redis.lindex(names.history(self.writer_of), -1))).get("by", ""))
            return str(world.redis.hget(names.task(self.task), "agent") or "")
