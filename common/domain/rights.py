"""The roles, and where a caller has them. Stages 1 to 4 need only Role."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, NamedTuple, Self

EVERYWHERE = ""
"""In place of a project's id, it stands for the whole server."""


class Role(StrEnum):
    """The permissions of a token. Operator includes viewer and runner, and admin includes all."""

    VIEWER = "viewer"
    """Read only."""
    OPERATOR = "operator"
    """Also submit, cancel and retry tasks."""
    ADMIN = "admin"
    """Also drain and resume agents, read the audit log, and manage stored tokens."""
    RUNNER = "runner"
    """Only run some jobs, and read and cancel their runs. Stage 5 has the rules for it."""

    def covers(self, needed: Role) -> bool:
        """Return whether this role includes the permissions of `needed`."""
        if self in (needed, Role.ADMIN):
            return True
        return self == Role.OPERATOR and needed != Role.ADMIN


class Grant(NamedTuple):
    """A role in one project, or everywhere."""

    role: Role
    project: str = EVERYWHERE
    jobs: tuple[str, ...] = ()
    """The patterns of a runner's jobs."""


@dataclass(frozen=True, slots=True)
class Rights:
    """All grants of a token or a person. They add up."""

    grants: tuple[Grant, ...]

    @classmethod
    def of(cls, grants: Sequence[Sequence[Any]]) -> Self:
        """Read grants that were written as JSON. Raises ValueError and TypeError."""
        return cls(tuple(Grant(Role(role), project, tuple(jobs)) for role, project, jobs in grants))

    @property
    def limited(self) -> bool:
        """Whether one of the roles holds only in a project."""
        return any(grant.project for grant in self.grants)

    def allows(self, role: Role, project: str) -> bool:
        """Return whether the grants include `role` in `project`. With EVERYWHERE, ask about the whole server."""
        return any(grant.role.covers(role) and grant.project in (EVERYWHERE, project) for grant in self.grants)

    def projects(self, role: Role) -> frozenset[str] | None:
        """Return the projects in which the grants include `role`. None means everywhere."""
        projects = frozenset(grant.project for grant in self.grants if grant.role.covers(role))
        if EVERYWHERE in projects:
            return None
        return projects
