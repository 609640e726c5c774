"""Reads the state of a running system many times a second. It changes nothing, and reads only a little each time."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cache, partial
from typing import Any

from common.contracts import Registry
from common.domain.errors import Unavailable
from common.domain.status import Status
from common.redis_client.connect import redis_errors
from common.rpc.providers import TASK_MANAGER, provider_group
from common.text.formatting import json_object
from dts_tools.demo.engine.metrics import METRICS, scrape
from dts_tools.demo.engine.names import ScenarioNames
from dts_tools.demo.engine.problems import read_problems
from dts_tools.demo.engine.snapshot import (
    ElectionNode,
    LeaseSnapshot,
    MemberSnapshot,
    QueueSnapshot,
    RegistrySnapshot,
    SystemSnapshot,
    TaskSnapshot,
)
from dts_tools.demo.engine.task_processes import task_processes
from dts_tools.demo.engine.topics import read_topics
from dts_tools.demo.engine.worlds import World
from dts_tools.lab.circuit_breaker import CircuitBreaker

NEWEST = 8
"""How many tasks to show in addition to those of the scenario."""
HEAD = 5
"""How many elements of a queue to read."""
LOG_TAIL = 400
"""How many bytes of the latest attempt's output to read."""
LAST_CHANGES = 50
"""How many entries of a task's history to read."""
LOG_LINES = 200
ROLES = ("agent", "scheduler", "manager", "api")
"""The roles whose logs are read."""
AGENTS_A_LOOK = 1000
"""How many keys to search at once for unknown agents."""
FIELDS = (
    *("taskId", "name", "type", "status", "attempt", "agent", "boot", "result", "exitCode", "reason", "error"),
    *("createdAt", "updatedAt", "startedAt", "finishedAt"),
)
"""The fields of a task's hash that are read. The content is left out, because it can be long."""


class Observer:
    """Reads the state of one system. Thread-safe."""

    def __init__(self, world: World, names: ScenarioNames) -> None:
        self.names = names
        self._world, self._keys = world, names.keys
        self.went_round = False
        """Whether all keys were searched for agents at least once."""
        self._agents: set[str] = set()
        self._cursor = 0
        self._epochs: set[int] = set()
        self._store_breaker = CircuitBreaker()
        self._registry_breaker = CircuitBreaker()

    def look(self) -> SystemSnapshot:
        """Return the current state. If a server stops answering, only one call waits for its time limit."""
        members = self._world.members()
        home = self._world.home
        registry, election = self._registered()
        if registry and registry.epoch:
            self._epochs.add(registry.epoch)
        local: dict[str, Any] = {
            "members": members,
            # These take most of the time, and few claims need them.
            "find_processes": cache(lambda: task_processes(home) if home else []),
            "read_said": cache(partial(self._log_tails, members)),
            "registry": registry,
            "election": election,
            "epochs": sorted(self._epochs),
            "figures": cache(partial(scrape, self._world.registry)),
            "read_problems": cache(partial(read_problems, self._world.api)),
        }
        try:
            stored = self._store_breaker.call(partial(self._read_store, members))
        except Unavailable as error:
            stored = {"away": str(error)}
        tap = self._world.tap
        if tap and (self._world.kafka or "away" not in stored):
            agents = [member.name for member in members if member.role == "agent"]
            local["beats"] = tap.beats()
            local["read_traffic"] = cache(tap.traffic)
            local["read_topics"] = cache(partial(read_topics, self._world, self._keys, agents))
        return SystemSnapshot(self.names, **local, **stored)

    def _log_tails(self, members: Sequence[MemberSnapshot]) -> dict[str, Sequence[str]]:
        return {member.name: self._world.said(member.name)[-LOG_LINES:] for member in members if member.role in ROLES}

    def _registered(self) -> tuple[RegistrySnapshot | None, Sequence[ElectionNode]]:
        registry = self._world.registry
        if registry is None:
            return None, ()
        try:
            return self._registry_breaker.call(partial(self._read_registry, registry))
        except Unavailable:
            return None, ()

    def _read_registry(self, registry: Registry) -> tuple[RegistrySnapshot, Sequence[ElectionNode]]:
        leader, epoch = registry.leader("scheduler") or ("", 0)
        election = _election(registry) if self._world.zookeeper else []
        agents, schedulers = registry.members("live-agents"), registry.members("live-schedulers")
        managers = registry.members(provider_group(TASK_MANAGER)) if self._world.api.url else {}
        measured = registry.members(METRICS) if self._world.api.url else {}
        return RegistrySnapshot(agents, schedulers, leader, epoch, managers, measured), election

    def _read_store(self, members: Sequence[MemberSnapshot]) -> dict[str, Any]:
        with redis_errors():
            return self._stored(members)

    def _stored(self, members: Sequence[MemberSnapshot]) -> dict[str, Any]:
        keys = self._keys
        with self._world.redis.pipeline(transaction=False) as pipe:
            for status in Status:
                pipe.zcard(keys.index(status))
                pipe.zrange(keys.index(status), 0, NEWEST - 1, desc=True, withscores=True)
            for key in (keys.tasks_queue, keys.dead_letters(keys.tasks_queue)):
                pipe.llen(key)
                pipe.lrange(key, 0, HEAD - 1) if key.endswith(":dead") else pipe.lrange(key, -HEAD, -1)
            for key in (keys.pending, keys.delayed):
                pipe.zcard(key)
                pipe.zrange(key, 0, HEAD - 1)
            pipe.scan(self._cursor, match=keys.agent("*"), count=AGENTS_A_LOOK)
            pipe.hgetall(keys.refused_updates)
            replies = pipe.execute()
        counted, queued, (self._cursor, agent_keys) = replies[:14], replies[14:22], replies[22]
        tasks = self._tasks([*_newest(counted[1::2]), *self.names.ids])
        self.went_round |= self._cursor == 0
        names = (str(key).removeprefix(keys.agent("")) for key in agent_keys)
        # The list of its tasks has a key that begins like that of its lease.
        self._agents |= {name for name in names if ":" not in name}
        self._agents |= {member.name for member in members if member.role == "agent"}
        agents = sorted(self._agents)
        return {
            "held": dict(zip(agents, self._held(agents), strict=True)),
            "refused": {str(answer): _number(count) for answer, count in replies[23].items()},
            "counts": dict(zip(Status, counted[::2], strict=True)),
            "tasks": tasks,
            "queues": self._queues(queued),
            "leases": self._leases(self._agents | {task.fields.get("agent", "") for task in tasks.values()} - {""}),
        }

    def _held(self, agents: Sequence[str]) -> list[int]:
        with self._world.redis.pipeline(transaction=False) as pipe:
            for agent in agents:
                pipe.zcard(self._keys.in_flight_tasks(agent))
            return pipe.execute()

    def _tasks(self, ids: Iterable[str]) -> dict[str, TaskSnapshot]:
        wanted = list(dict.fromkeys(ids))
        with self._world.redis.pipeline(transaction=False) as pipe:
            for task_id in wanted:
                pipe.hmget(self._keys.task(task_id), *FIELDS)
                pipe.lrange(self._keys.history(task_id), -LAST_CHANGES, -1)
            replies = pipe.execute()
        found = {
            task_id: (fields, history)
            for task_id, values, history in zip(wanted, replies[::2], replies[1::2], strict=True)
            if (fields := _present(values))
        }
        logs = self._logs({task_id: fields for task_id, (fields, _) in found.items()})
        return {
            task_id: TaskSnapshot(fields, [json_object(entry) for entry in history], log)
            for (task_id, (fields, history)), log in zip(found.items(), logs, strict=True)
        }

    def _logs(self, tasks: Mapping[str, Mapping[str, str]]) -> list[str]:
        """Return the end of each task's output, in the same order."""
        with self._world.redis.pipeline(transaction=False) as pipe:
            for task_id, fields in tasks.items():
                pipe.getrange(self._keys.log(task_id, _number(fields.get("attempt", ""))), -LOG_TAIL, -1)
            return pipe.execute()

    def _queues(self, replies: Sequence[Any]) -> dict[str, QueueSnapshot]:
        keys = self._keys
        order = (keys.tasks_queue, keys.dead_letters(keys.tasks_queue), keys.pending, keys.delayed)
        queues = {
            key: QueueSnapshot(key, length, head)
            for key, length, head in zip(order, replies[::2], replies[1::2], strict=True)
        }
        pushed = queues[keys.tasks_queue]
        # Consumers take elements from the right end.
        queues[keys.tasks_queue] = QueueSnapshot(pushed.key, pushed.length, list(reversed(pushed.head)))
        return queues

    def _leases(self, agents: Iterable[str]) -> dict[str, LeaseSnapshot]:
        names = sorted(agents)
        with self._world.redis.pipeline(transaction=False) as pipe:
            for name in names:
                pipe.hgetall(self._keys.agent(name))
                pipe.pttl(self._keys.agent(name))
            replies = pipe.execute()
        return {
            name: LeaseSnapshot(name, fields, max(0, left) / 1000)
            for name, fields, left in zip(names, replies[::2], replies[1::2], strict=True)
        }


def _election(registry: Registry) -> list[ElectionNode]:
    """Return the schedulers' nodes. ZooKeeper does not report watches to clients: these follow Election.try_to_lead."""
    # Imported here, because the other profile does not need the ZooKeeper client.
    from common.registries.zookeeper.registry import ZooKeeperRegistry

    if not isinstance(registry, ZooKeeperRegistry):
        return []
    found: list[ElectionNode] = []
    for name, node in registry.election("scheduler").items():
        found.append(ElectionNode(name, node.data.decode(errors="replace"), [earlier.name for earlier in found]))
    return found


def _newest(pages: Iterable[Iterable[Sequence[Any]]]) -> list[str]:
    """Return the ids of the tasks that changed their status last."""
    entered = sorted(((float(score), str(task_id)) for page in pages for task_id, score in page), reverse=True)
    return [task_id for _, task_id in entered[:NEWEST]]


def _present(values: Sequence[str | None]) -> dict[str, str]:
    return {name: value for name, value in zip(FIELDS, values, strict=True) if value is not None}


def _number(text: str) -> int:
    return int(text) if text.isdigit() else 0


@dataclass(frozen=True, slots=True)
class AttachedSystem:
    """A running system, and its observer."""

    world: World
    names: ScenarioNames
    observer: Observer
    place: str
    """Its name for messages, without a password."""
    stage: int | None
    """The stage that runs there; None if unknown."""
