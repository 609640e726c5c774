"""Tells the console which projects a visitor can choose, and which project a page is about."""

from contextlib import suppress

from common.domain.errors import DtsError
from common.domain.rights import Role
from common.features.operations.declarations import From
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from stage5_ops.base.runs import Run
from stage5_ops.console.page_request import PageRequest
from stage5_ops.system.confinement.operations import StoreOwners

_IN_PATH = {
    "task_id": From.TASK,
    "workflow_id": From.WORKFLOW,
    "agent": From.AGENT,
    "job_id": From.NAME,
    "schedule_id": From.NAME,
    "calendar_id": From.NAME,
}


def choices(visit: PageRequest) -> list[str]:
    """Return the projects in which the visitor has a role."""
    # None means that the visitor has the role on the whole server, and so in all projects.
    if visit.rights.projects(Role.VIEWER) is not None:
        return sorted({grant.project for grant in visit.rights.grants if grant.project})
    with suppress(DtsError):
        return StoreOwners.on(visit.console.context.service).project_ids()
    return []


def subject(visit: PageRequest) -> str:
    """Return the project of the thing that the page shows, if the visitor's roles differ by project; otherwise ''."""
    named = [(source, visit.path[name]) for name, source in _IN_PATH.items() if name in visit.path]
    if not named:
        return ""
    roles = {grant.role for grant in visit.rights.grants}
    if len(roles) > 1:
        source, thing = named[0]
        with suppress(DtsError):
            (owner,) = StoreOwners.on(visit.console.context.service).owners(source, [thing])
            if owner.project in visit.projects:
                return owner.project
    return ""


def is_left_behind(visit: PageRequest, run: Run, project: str) -> bool:
    """Return whether a run can't be repeated, because its project was removed, or its job is now in another one."""
    if not run.status.final:
        return False
    uses_projects = project != DEFAULT_PROJECT or visit.several or visit.rights.limited
    if not uses_projects:
        return False
    source = From.TASK if run.ref.kind == "task" else From.WORKFLOW
    with suppress(DtsError):
        operations = StoreOwners.on(visit.console.context.service)
        owners = list(operations.owners(source, [run.ref.id]))
        if run.job_id:
            owners += operations.owners(From.NAME, [run.job_id])
        return any(owner.project != project for owner in owners)
    return False
