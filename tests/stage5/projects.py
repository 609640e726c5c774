"""Shortcuts for tests with projects."""

import json
from typing import Any

from common.domain.rights import Grant, Rights, Role
from common.features.stage5.teams.projects import DEFAULT_PROJECT, project_of_name
from common.features.upgrades.versions import PROJECTS
from common.service.tasks import TaskService
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.system.confinement.service import ConfinedService


def add_projects(store: TaskStore, *ids: str, **settings: object) -> None:
    """Store projects without any check. `settings` are like maxRunning=2."""
    store.redis.sadd(store.keys.used_features, PROJECTS)
    store.redis.hset(store.keys.projects, mapping=dict.fromkeys(ids, json.dumps(settings)))
    for name in (*JobStore(store).ids(), *store.schedule_ids()):
        if (project := project_of_name(name, ids)) != DEFAULT_PROJECT:
            store.redis.sadd(store.keys.of_project(project, "names"), name)


def member(service: TaskService, chosen: str = "", **roles: str) -> TaskService:
    """Return the service of somebody with a role in some projects: member(service, billing="admin")."""
    return ConfinedService(service, Rights(tuple(Grant(Role(role), name) for name, role in roles.items())), chosen)


def runner_service(service: TaskService, name: str, jobs: list[str], project: str = "") -> Any:
    """Return the service of a runner, which has the operations of plug-ins too."""
    return ConfinedService(service, Rights((Grant(Role.RUNNER, project, tuple(jobs)),)), name=name)
