"""Reads which schedulers, task-managers and direct agents work with a store."""

from dataclasses import dataclass

from common.redis_client.connect import redis_errors
from common.store.tasks import TaskStore
from common.text.formatting import json_object


@dataclass(frozen=True, slots=True)
class Process:
    """A process that runs, or was killed a moment ago."""

    name: str
    """Like "scheduler scheduler-1"."""
    version: str
    """'' if its release does not record that."""
    seconds_left: float
    """When its entry expires, unless it is renewed."""


def running_processes(store: TaskStore) -> list[Process]:
    """Return the processes whose entries have not expired. Raises Unavailable."""
    return [*_announced(store), *_direct_agents(store)]


def _announced(store: TaskStore) -> list[Process]:
    now = store.now()
    with redis_errors():
        announcements = store.redis.hgetall(store.keys.announced_features)
    processes = []
    for name, text in announcements.items():
        announced = json_object(str(text))
        seconds_left = announced.get("expires", 0) / 1000 - now
        if seconds_left > 0:
            processes.append(Process(str(name), announced.get("version", ""), seconds_left))
    return processes


def _direct_agents(store: TaskStore) -> list[Process]:
    processes = []
    for agent, lease in store.leases(store.agents()).items():
        # The agents that learners write have no version.
        if "version" in lease and "joined" not in lease:
            with redis_errors():
                seconds_left = store.redis.pttl(store.keys.agent(agent)) / 1000
            processes.append(Process(f"agent {agent}", lease["version"], seconds_left))
    return processes
