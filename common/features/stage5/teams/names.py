"""Names: finds the project that owns a job, schedule, secret or calendar in stage 5."""

from collections.abc import Iterable
from functools import cached_property
from typing import Literal

from common.features.stage5.teams.projects import DEFAULT_PROJECT, InProject, project_of_name
from common.features.stage5.teams.scope import in_scope
from common.features.stage5.teams.store import Project, read_projects
from common.redis_client.connect import redis_errors
from common.store.base import BaseReader

SCANNED = 5000
"""How many names Redis compares with a prefix in one command."""


class Names:
    """The names in a scope, which is None for the whole server. Use it for one call. Raises Unavailable."""

    def __init__(self, store: BaseReader, scope: frozenset[str] | None = None) -> None:
        self._store, self._scope = store, scope

    def project(self, name: str) -> str:
        """Return the project that owns a name."""
        return project_of_name(name, self.projects) if "-" in name else DEFAULT_PROJECT

    def field(self, name: str) -> InProject:
        """Return what the document of a definition says about its project."""
        return {} if (project := self.project(name)) == DEFAULT_PROJECT else {"project": project}

    def among(self, names: Iterable[str]) -> list[str]:
        """Return those of the names that are in the scope."""
        return [name for name in names if self._scope is None or self.project(name) in self._scope]

    def listed(self, key: str, kind: Literal["set", "zset", "hash"]) -> list[str]:
        """Return the names in a key that are in the scope, sorted.

        Unless the scope includes `default`, a set or zset must hold ids of jobs or schedules, which projects index.
        """
        redis, keys, found = self._store.redis, self._store.keys, set[object]()
        with redis_errors():
            if self._scope is None or DEFAULT_PROJECT in self._scope:
                read = redis.smembers if kind == "set" else redis.hkeys
                found.update(redis.zrange(key, 0, -1) if kind == "zset" else read(key))
            else:
                for project in self._scope:
                    if kind == "hash":
                        found.update(dict(redis.hscan_iter(key, f"{project}-*", SCANNED)))
                    else:
                        found.update(redis.zinter([key, keys.of_project(project, f"{keys.namespace}names")]))
        return sorted(self.among(map(str, found)))

    def saw(self, name: str, at: str) -> bool:
        """Return whether the scope includes what a definition did at a time. Before an adoption, that is default's."""
        return self._scope is None or DEFAULT_PROJECT in self._scope or at >= self.projects[self.project(name)].since

    @cached_property
    def projects(self) -> dict[str, Project]:
        """All projects, by their ids."""
        return read_projects(self._store.redis, self._store.keys)


def visible_projects(store: BaseReader) -> list[str]:
    """Return the ids of the projects that a warning may name to the caller."""
    return list(filter(in_scope, read_projects(store.redis, store.keys)))
