"""Internal. Tells the console which projects a visitor can choose, and which project a page is about."""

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
    if visit.rights.projects(Role.VIEWER) is not None:
        return sorted({grant.project for grant in visit.rights.grants if grant.project})
    with suppress(DtsError):
        return StoreOwners.on(visit.console.context.service).project_ids()
    return []


def subject(visit: PageRequest) -> str:
    """Return the project of the thing that the page shows, if the visitor's roles differ by project; otherwise ''."""
    named = [(source, visit.path[name]) for name, source in _IN_PATH.items() if name in visit.path]
    if named and len({grant.role for grant in visit.rights.grants}) > 1:
        with suppress(DtsError):
            source, thing = named[0]
            (owner,) = StoreOwners.on(visit.console.context.service).owners(source, [thing])
            return owner.project if owner.project in visit.projects else ""
    return ""


def is_left_behind(visit: PageRequest, run: Run, project: str) -> bool:
    """Return whether a run of `project` can't run again, because that was removed, or another one has its job."""
    if run.status.final and (project != DEFAULT_PROJECT or visit.several or visit.rights.limited):
        with suppress(DtsError):
            owners = StoreOwners.on(visit.console.context.service).owners
            found = owners(From.TASK if run.ref.kind == "task" else From.WORKFLOW, [run.ref.id])
            of_job = owners(From.NAME, [run.job_id]) if run.job_id else []
            return any(owner.project != project for owner in (*found, *of_job))
    return False
