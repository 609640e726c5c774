"""Reads the part of an index that belongs to some projects of stage 5.

stage5_ops/automation/projects/scripts/project_indexes.lua keeps these indexes.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, fields

from redis import Redis

from common.domain.query import Query
from common.domain.task import Task
from common.features.stage5.teams.stored_run import StoredRun
from common.store.keys import Keys
from common.store.scripts import Scripts

PROJECT_SCRIPTS = "stage5_ops.automation.projects.scripts"
REMOVED = "-"
"""The runs of removed projects are indexed and counted under this name."""
Projects = Collection[str] | None
"""The projects whose runs are asked for. None means the whole server."""


@dataclass(frozen=True, slots=True)
class RunScope:
    """Selects the tasks and workflows of some projects."""

    since: Mapping[str, str]
    """The `since` of each of these projects. Earlier runs with its name are those of a removed project."""

    def has(self, run: Task | StoredRun) -> bool:
        """Return whether a task or workflow belongs to one of the projects."""
        return run.project in self.since and run.created_at > self.since[run.project]


@dataclass(frozen=True, slots=True, kw_only=True)
class ScopedQuery(Query):
    """A query among the tasks of some projects. Only task-managers create it, so no request can widen its scope."""

    scope: RunScope


def with_scope(query: Query, scope: RunScope | None) -> Query:
    """Return the query with this scope, or without any."""
    values = {field.name: getattr(query, field.name) for field in fields(Query)}
    return ScopedQuery(**values, scope=scope) if scope else Query(**values)


def scope_of(query: Query) -> RunScope | None:
    """Return the scope of a query, or None if it asks for the whole server."""
    return query.scope if isinstance(query, ScopedQuery) else None


class ProjectIndexes:
    """Takes the keys of the server's indexes, and scores as ZCOUNT does. Thread-safe; raises Unavailable."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._scripts = Scripts(redis, keys, PROJECT_SCRIPTS, only_read=True)

    def counts(
        self, projects: Collection[str], indexes: Sequence[str], low: str = "-inf", high: str = "+inf"
    ) -> list[int]:
        """Return how many members of each index belong to the projects."""
        return list(self._scripts.call("in_projects", "", indexes, [" ".join(projects), low, high]))

    def slices(
        self, projects: Collection[str], indexes: Sequence[str], scores: tuple[str, str], size: int, *, rising: bool
    ) -> list[list[tuple[float, str]]]:
        """Return the score and id of the first `size` members of each index that belong to the projects."""
        parts = self._scripts.call("in_projects", "", indexes, [" ".join(projects), *scores, size, int(rising)])
        return [sorted(((float(at), name) for at, name in part), reverse=not rising)[:size] for part in parts]
