"""Reads the projects of stage 5, and the owners of machines. All functions raise Unavailable."""

import json
from dataclasses import dataclass

from redis import Redis

from common.features.notifications.receivers import NotifyValue
from common.features.stage5.teams.projects import DEFAULT_PROJECT, Ownership, project_of_name
from common.redis_client.connect import redis_errors
from common.store.keys import Keys


@dataclass(frozen=True, slots=True)
class Project:
    """The settings of a project. A quota of None means no limit."""

    id: str
    notify: NotifyValue | None = None
    max_running: int | None = None
    max_waiting: int | None = None
    since: str = ""
    """When it was added. Runs and records from before that are not this project's."""


def read_projects(redis: Redis, keys: Keys) -> dict[str, Project]:
    """Return all projects by their ids. `default` is always among them."""
    with redis_errors():
        stored = {str(name): json.loads(text) for name, text in redis.hgetall(keys.projects).items()}
    return {
        name: Project(name, kept.get("notify"), kept.get("maxRunning"), kept.get("maxWaiting"), kept.get("since", ""))
        for name, kept in {DEFAULT_PROJECT: {}, **stored}.items()
    }


def read_project_of(redis: Redis, keys: Keys, name: str) -> str:
    """Return the project of the job, schedule, secret or calendar with this name."""
    return project_of_name(name, read_projects(redis, keys) if "-" in name else ())


def read_ownerships(redis: Redis, keys: Keys) -> dict[str, Ownership]:
    """Return who may use each machine. A machine that is missing here has the default `Ownership()`."""
    with redis_errors():
        stored = {str(agent): json.loads(text) for agent, text in redis.hgetall(keys.agent_projects).items()}
    return {
        agent: Ownership(kept["owner"], tuple(kept.get("guests", ())), tuple(kept.get("offered", ())))
        for agent, kept in stored.items()
    }
