"""The projects and rights of the current caller, for operations with `project=From.SCOPE`."""

from collections.abc import Collection

from common.domain.errors import NeedsProject
from common.domain.rights import Role
from common.domain.tracing import caller
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.text.phrases import phrase


def scope() -> frozenset[str] | None:
    """Return the projects that this call may read or change. None stands for the whole server."""
    return caller.get().scope


def in_scope(project: str) -> bool:
    """Return whether this call may read or change what belongs to a project."""
    projects = scope()
    return projects is None or project in projects


def callers_project() -> str:
    """Return the project of something new whose name does not say whose it is. Raises NeedsProject."""
    projects = scope()
    if projects is None or DEFAULT_PROJECT in projects:
        return DEFAULT_PROJECT
    return only_project(projects)


def is_admin_of(project: str) -> bool:
    """Return whether the caller is an admin of a project. With "", it asks for an admin of the server."""
    who = caller.get()
    if who.rights:
        return who.rights.allows(Role.ADMIN, project)
    return who.trusted


def only_project(projects: Collection[str]) -> str:
    """Return the only one of a caller's projects. Raises NeedsProject if there are several."""
    if len(projects) != 1:
        english = "you have several projects ({}); choose one with --project, or with the parameter `project`"
        raise NeedsProject(phrase("project.choose", english, ", ".join(sorted(projects))))
    return min(projects)
