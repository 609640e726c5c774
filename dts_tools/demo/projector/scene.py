"""Turns pictures of the system into what the page draws: processes, topics, the registry, and tasks."""

import time
from collections.abc import Mapping
from dataclasses import asdict
from typing import Any

from common.domain.status import FINAL
from common.text.formatting import json_object
from dts_tools.demo.engine.snapshot import SystemSnapshot, TaskSnapshot

MOST = 60
"""Tasks that are drawn at once."""
LEAST = 0.2
"""Seconds by which a lease must be longer to count as renewed."""


class SceneBuilder:
    """Draws one picture after the other. `through` names the cable of members that are connected by one."""

    def __init__(self, through: Mapping[str, str]) -> None:
        self._through = through
        self._ends: dict[str, float] = {}
        self._renewals: dict[str, tuple[int, float]] = {}
        self._topics: list[dict[str, Any]] = []
        self._tasks: list[dict[str, Any]] = []
        self._ended: dict[str, str] = {}
        self._old: dict[str, str] = {}

    def begin(self) -> None:
        """From now on, leave out the tasks that have ended by now, unless they change again."""
        self._old = dict(self._ended)

    def draw(self, picture: SystemSnapshot) -> dict[str, Any]:
        """Return the JSON document of a picture. While Redis is unavailable, it has the last known tasks and topics."""
        if not picture.away:
            self._renew(picture)
            self._tasks = self._drawn_tasks(picture)
        self._topics = [asdict(topic) for topic in picture.read_topics()] or self._topics
        dead = picture.queues.get(picture.names.keys.dead_letters(picture.names.keys.tasks_queue))
        return {
            "members": [self._member(picture, member.name) for member in picture.members],
            "tasks": self._tasks,
            "letters": dead.length if dead else 0,
            "topics": self._topics,
            "registry": _registry(picture),
            "election": _election(picture),
        }

    def _renew(self, picture: SystemSnapshot) -> None:
        """Count how often each lease was renewed, with the seconds for which it then held."""
        now = time.monotonic()
        for agent, lease in picture.leases.items():
            ends = now + lease.left
            if lease.left and ends > self._ends.get(agent, 0.0) + LEAST:
                self._renewals[agent] = (1 + self._renewals.get(agent, (0, 0.0))[0], round(lease.left, 1))
                self._ends[agent] = ends

    def _member(self, picture: SystemSnapshot, name: str) -> dict[str, Any]:
        member, known = picture.member(name), picture.registry
        drawn: dict[str, Any] = {"name": name, "role": member.role if member else "", "state": member and member.state}
        if self._through.get(name):
            drawn["through"] = self._through[name]
        # The old node of a restarted leader is the lowest until its session expires, but the new process does not lead.
        has_restarted = sum(node.owner == name for node in picture.election) > 1
        if known and known.leader == name and not has_restarted:
            drawn["term"] = picture.term(known.epoch)
        if name in picture.beats:
            drawn["beat"] = picture.beats[name].number
        if name in self._renewals and (picture.away or picture.leases[name].left):
            drawn["lease"] = self._renewals[name]
        return drawn

    def _drawn_tasks(self, picture: SystemSnapshot) -> list[dict[str, Any]]:
        known = {task.id: task for task in picture.tasks.values() if task.id}
        self._ended |= {name: task.fields.get("updatedAt", "") for name, task in known.items() if task.status in FINAL}
        shown = [_task(task) for name, task in known.items() if self._old.get(name) != task.fields.get("updatedAt", "")]
        queue = picture.queues.get(picture.names.keys.tasks_queue)
        messages = [str(json_object(message).get("taskId", "")) for message in queue.head] if queue else []
        # A message that nobody has taken waits like a task.
        arrived = ["PENDING", "", "", 0]
        new = [{"id": name, "name": name, "trail": [arrived]} for name in messages if name and name not in known]
        return [*new, *shown][:MOST][::-1]


def _registry(picture: SystemSnapshot) -> dict[str, list[str]] | None:
    """The names in each group of the registry; None if there is none, or if it does not answer."""
    known = picture.registry
    if known is None:
        return None
    return {
        "providers": sorted({str(info.get("manager", "")) for info in known.managers.values()}),
        "schedulers": sorted(known.schedulers),
        "election": [known.leader] if known.leader else [],
        "agents": sorted(known.agents),
    }


def _election(picture: SystemSnapshot) -> list[dict[str, Any]]:
    """The nodes of the election in ZooKeeper, lowest first. Each has the places of the nodes that it watches."""
    names = [node.name for node in picture.election]
    return [
        {"number": node.number, "owner": node.owner, "watches": [names.index(name) for name in node.watches]}
        for node in picture.election
    ]


def _task(task: TaskSnapshot) -> dict[str, Any]:
    """Each step of its trail: the new status, who made the change, the agent, and the number of the attempt."""
    agent, trail = "", []
    for entry in task.history:
        agent = str(entry.get("agent") or agent)
        by = str(entry.get("by", "")).partition("/")[0]
        trail.append([str(entry.get("to", "")), by, agent, entry.get("attempt", 0)])
    name = task.fields.get("name", "")
    return {"id": task.id, "name": name if name not in ("", "task") else task.id, "trail": trail}
