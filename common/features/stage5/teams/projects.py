"""Projects let several teams share one server (docs/projects.md). These are their types."""

import re
from collections.abc import Container, Mapping
from dataclasses import dataclass, field
from typing import NotRequired, TypedDict

from common.domain.task_limits import PROJECT_ID_PATTERN

DEFAULT_PROJECT = "default"
"""It always exists, and owns everything that no other project owns. Stored data does not name it."""
PROJECT_ID = re.compile(PROJECT_ID_PATTERN)
OF_PROJECT = "@project"
"""In place of a job, it stands for a project's `notify`. Only admins set that, so it may use each secret there."""
PROJECT_FIELD = "Stage 5. Its project; needed only by callers who have several."


@dataclass(frozen=True, slots=True)
class OwnMachine:
    """What a project's machine can run, also while it is disconnected. The fields are those of a Candidate."""

    agent: str
    labels: Mapping[str, str]
    types: frozenset[str]
    lacks: frozenset[str]


@dataclass(frozen=True, slots=True)
class Ownership:
    """The projects that may use a machine."""

    owner: str = DEFAULT_PROJECT
    guests: tuple[str, ...] = ()
    """The projects that have accepted a loan."""
    offered: tuple[str, ...] = ()
    """The projects that have not accepted their loan yet."""
    machines_of_guests: Mapping[str, tuple[OwnMachine, ...]] = field(default_factory=dict, hash=False)
    """The machines that those projects own. Only `ownerships_for_placement` reads them."""

    def serves(self, project: str) -> bool:
        """Return whether the machine may run the tasks of a project."""
        return project == self.owner or project in self.guests

    def is_seen_by(self, projects: frozenset[str] | None) -> bool:
        """Return whether one of these projects owns the machine or has borrowed it. None means all projects."""
        return projects is None or any(map(self.serves, projects))


def guest_limit(slots: int) -> int:
    """Return how many slots of a machine guests may fill. The last of several slots is kept for its owner."""
    return max(1, slots - 1)


def project_fields(project: str) -> list[str]:
    """Return the field and the value with which the hash of a task or workflow records its project."""
    return [] if project in ("", DEFAULT_PROJECT) else ["project", project]


def stored_key(project: str, key: str) -> str:
    """Return a requestId or a key of `limits` or `rates` as it is stored, so that it counts only within its project."""
    return f"{project}={key}" if key and project not in ("", DEFAULT_PROJECT) else key


def without_project_prefix(stored: str) -> str:
    """Return a key of `limits` or `rates` without its project. The keys that people write have no "="."""
    return stored.rpartition("=")[2]


class InProject(TypedDict):
    """A definition in the project `default` lacks the field."""

    project: NotRequired[str]


def project_of_name(name: str, projects: Container[str]) -> str:
    """Return which of these projects owns the job, schedule, secret or calendar with this name."""
    prefix, dash, _ = name.partition("-")
    return prefix if dash and prefix in projects else DEFAULT_PROJECT
