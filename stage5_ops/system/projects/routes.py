"""Projects in the REST API. Internal."""

from pydantic import Field
from typing_extensions import TypedDict

from common.domain.responses import ChangeResult
from common.domain.stage5.projects import PROJECT_ID
from common.domain.status import Answer
from common.service.operations import Document
from stage4_api.api.operation_routes import plain_route, route_for
from stage4_api.api.problems import INVALID_BODY, NOT_FOUND, PROJECT_REFUSED, Problem
from stage4_api.api.requests import json_body
from stage4_api.api.routes import Context, Reply, Request, ResponseSpec, retry_once
from stage5_ops.automation.projects.model import LARGEST, ProjectSettings
from stage5_ops.system.projects.operations import ProjectShown, StoreProjects

IDS = {"projectId": (rf"^{PROJECT_ID.pattern}$", "project")}


class NewProject(ProjectSettings):
    """A project to add."""

    project_id: str = Field(description="its id, which has small letters and digits")


class ProjectList(TypedDict):
    """The caller's projects."""

    projects: list[ProjectShown]


class ProjectRemoved(TypedDict):
    """A project that was removed."""

    projectId: str


def add_project(context: Context, request: Request) -> Reply:
    """Add a project."""
    new, add = request.body, StoreProjects.on(context.service).add_project
    changed = retry_once(lambda: add(new.project_id, new.document(), request.by))
    if changed.answer is Answer.CONFLICT:
        raise Problem(PROJECT_REFUSED, f"the project {new.project_id} exists already; `dts project set` changes it")
    return Reply(_with_warnings(context, changed), 201 if changed.answer is Answer.OK else 200)


def set_project(context: Context, request: Request) -> Reply:
    """Change the given settings of a project; null resets one. Only admins of the server can change quotas."""
    name, fields = request.path["projectId"], request.body.model_dump(by_alias=True, exclude_unset=True)
    changed = retry_once(lambda: StoreProjects.on(context.service).set_project(name, fields, request.by))
    _check_found(name, changed)
    return Reply(_with_warnings(context, changed))


def remove_project(context: Context, request: Request) -> Reply:
    """Remove a project."""
    name = request.path["projectId"]
    changed = retry_once(lambda: StoreProjects.on(context.service).remove_project(name, request.by))
    _check_found(name, changed)
    return Reply({"projectId": name})


def _check_found(name: str, changed: ChangeResult) -> None:
    if changed.answer is Answer.NOT_FOUND:
        raise Problem(NOT_FOUND, f"there is no project {name!r}")


def _with_warnings(context: Context, changed: ChangeResult) -> Document:
    project = changed.document or {}
    return {**project, "warnings": project["warnings"] or context.receiver_warnings(project)}


ROUTES = [
    plain_route(
        StoreProjects.projects,
        ResponseSpec("The caller's projects.", ProjectList),
        lambda found, _: {"projects": found},
        named="listProjects",
        tag="projects",
    ),
    route_for(
        StoreProjects.add_project,
        add_project,
        {
            201: ResponseSpec("The project is added.", ProjectShown),
            200: ResponseSpec("It exists already with these settings.", ProjectShown),
        },
        body=json_body(NewProject, LARGEST),
        problems=(INVALID_BODY, PROJECT_REFUSED),
        tag="projects",
    ),
    plain_route(
        StoreProjects.project,
        ResponseSpec("The project.", ProjectShown),
        named="getProject",
        problems=(NOT_FOUND,),
        ids=IDS,
        tag="projects",
    ),
    route_for(
        StoreProjects.set_project,
        set_project,
        {200: ResponseSpec("The project with its new settings.", ProjectShown)},
        body=json_body(ProjectSettings, LARGEST),
        problems=(INVALID_BODY, NOT_FOUND),
        ids=IDS,
        tag="projects",
    ),
    route_for(
        StoreProjects.remove_project,
        remove_project,
        {200: ResponseSpec("The project is removed.", ProjectRemoved)},
        problems=(INVALID_BODY, NOT_FOUND, PROJECT_REFUSED),
        ids=IDS,
        tag="projects",
    ),
]
