"""The pages of projects: the list, and each project with its machines, tokens, quotas and receiver."""

import re
from contextlib import suppress

from flask import Response, request

from common.domain.errors import DtsError, InvalidProject
from common.domain.rights import Role
from common.features.notifications.receivers import list_receivers
from common.features.notifications.urls import hide_url
from common.features.operations.declarations import role_of
from common.service.tasks import TaskService
from common.text.phrases import phrase
from stage4_api.api.handling.problems import NOT_FOUND, Problem
from stage5_ops.access.members import members
from stage5_ops.automation.open_work.console.pages import missing_runs_in
from stage5_ops.console.merging import CHANGED_MEANWHILE, merge, seen_texts
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute, redirect_to
from stage5_ops.system.projects.operations import ProjectShown, StoreProjects

QUOTAS = ("maxRunning", "maxWaiting")


def list_projects(visit: PageRequest) -> Response:
    """Show the visitor's projects, or go to the only one."""
    projects = StoreProjects.on(_service(visit, "")).projects()
    if len(projects) == 1 and visit.rights.limited:
        return redirect_to(f"/projects/{projects[0]['projectId']}")
    counts = {project["projectId"]: _service(visit, project["projectId"]).counts() for project in projects}
    missing = {project_id: _missing(visit, project_id) for project_id in counts}
    return visit.page("projects.html", projects=projects, counts=counts, missing=missing)


def show_project(visit: PageRequest) -> Response:
    """Show a project."""
    project = _found(visit)
    return _page(visit, project, 200, typed=_texts(project), seen=_texts(project))


def _found(visit: PageRequest) -> ProjectShown:
    project_id = visit.path["project_id"]
    project = StoreProjects.on(_service(visit, "")).project(project_id)
    if project is None:
        raise Problem(NOT_FOUND, phrase("project.no-page", "there is no project {}", repr(project_id[:100])))
    return project


def _texts(project: ProjectShown) -> dict[str, str]:
    """Return the fields of the form for a stored project."""
    urls = [receiver["url"] for receiver in list_receivers(project["notify"])]
    return {"notify": " ".join(urls)} | {name: str(project.get(name) or "") for name in QUOTAS}


def _page(visit: PageRequest, project: ProjectShown, status: int, **values: object) -> Response:
    project_id = project["projectId"]
    service, is_admin = _service(visit, project_id), visit.may(Role.ADMIN, project_id)
    return visit.page(
        "project.html",
        status,
        project=project,
        counts=service.counts(),
        missing=_missing(visit, project_id),
        agents=service.agents(),
        members=members(service, project_id, visit.console.access) if is_admin else None,
        **values,
    )


def change_project(visit: PageRequest) -> Response:
    """Store the fields that were changed in the form. An empty field gets its default."""
    project = _found(visit)
    project_id, current = project["projectId"], _texts(project)
    seen = current | seen_texts()
    typed = {name: request.form.get(name, seen[name]).strip() for name in current}
    merged = merge(seen, typed, current)
    if merged.conflicts:
        return _page(visit, project, CHANGED_MEANWHILE, typed=merged.fields, seen=current, merge=merged)
    texts = {name: text for name, text in merged.fields.items() if text != current[name]}
    numbers = {name: int(text) for name, text in texts.items() if name in QUOTAS and re.fullmatch("[0-9]{1,12}", text)}
    fields = {name: numbers.get(name, text or None) for name, text in texts.items()}
    try:
        changed = StoreProjects.on(_service(visit, "")).set_project(project_id, fields, visit.by)
    except InvalidProject as error:
        return _page(visit, project, 422, typed=typed, seen=seen, wrong=str(error))
    if not changed.answer.done:
        return show_project(visit)
    return visit.then(f"/projects/{project_id}", FlashMessage("projects.saved"), *merged.messages)


def receivers_of(visit: PageRequest, project: ProjectShown) -> list[str]:
    """Return the addresses of a project's receivers. Viewers don't see the parts that may be secret."""
    urls = [receiver["url"] for receiver in list_receivers(project["notify"])]
    return urls if visit.may(Role.OPERATOR, project["projectId"]) else list(map(hide_url, urls))


def _missing(visit: PageRequest, project: str) -> int:
    """Return how many runs are missing in a project. A page is useful without it."""
    with suppress(DtsError):
        return sum(missing_runs_in(_service(visit, project)).values())
    return 0


def _service(visit: PageRequest, project: str) -> TaskService:
    """Return the visitor's service for one project, or with "" for all, whichever project the visitor has chosen."""
    return visit.console.access.context_for(visit.token, visit.console.context, project).service


TEMPLATE_GLOBALS = {"receivers_of": receivers_of}
PAGES = [
    PageRoute("GET", "/projects", role_of(StoreProjects.projects), list_projects, menu="projects", menu_group="access"),
    PageRoute("GET", "/projects/<project_id>", role_of(StoreProjects.project), show_project),
    PageRoute("POST", "/projects/<project_id>", role_of(StoreProjects.set_project), change_project),
]
