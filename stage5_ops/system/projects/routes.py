"""Projects in the REST API."""

from typing import Annotated, TypedDict

from pydantic import Field

from common.domain.responses import ChangeResult
from common.domain.rights import EVERYWHERE
from common.domain.status import Answer
from common.features.stage5.teams.projects import DEFAULT_PROJECT, PROJECT_ID
from stage4_api.api.handling.operation_routes import plain_route, route_for
from stage4_api.api.handling.problems import INVALID_BODY, NOT_FOUND, PROJECT_REFUSED, Problem
from stage4_api.api.handling.requests import json_body
from stage4_api.api.handling.routes import Context, Reply, Request, ResponseSpec, retry_once
from stage5_ops.access.members import members
from stage5_ops.agents.ownership.routes import MachineTarget, machine_route
from stage5_ops.automation.projects.adoption import AdoptionReport
from stage5_ops.automation.projects.model import LARGEST, ProjectSettings
from stage5_ops.base.current_api import current_api
from stage5_ops.system.projects.operations import ProjectShown, StoreProjects

IDS = {"projectId": (rf"^{PROJECT_ID.pattern}$", "project")}


class NewProject(ProjectSettings):
    """A project to add."""

    project_id: str = Field(description="its id, which has small letters and digits")
    agents: list[Annotated[str, Field(min_length=1, max_length=200)]] = Field(
        default_factory=list, max_length=1000, description="joined machines to transfer to the project"
    )
    borrow: list[Annotated[str, Field(min_length=1, max_length=200)]] = Field(
        default_factory=list, max_length=1000, description="machines that are lent to it at once"
    )
    dry_run: bool = Field(default=False, description="only report what it would adopt, and the obstacles")


class ProjectAdded(AdoptionReport, TypedDict):
    """What a new project has adopted or, in a dry run, would adopt."""

    projectId: str
    everywhere: Annotated[list[str], Field(description="the tokens and groups that have their role in all projects")]
    warnings: list[str]


class ProjectList(TypedDict):
    """The caller's projects."""

    projects: list[ProjectShown]


class ProjectRemoved(TypedDict):
    """A project that was removed."""

    projectId: str
    revokedTokens: list[str]
    warnings: list[str]


def add_project(context: Context, request: Request) -> Reply:
    """Add a project, which adopts the definitions with its prefix. It is refused while anything would break:
    `obstacles` in the problem, or in the answer to a dry run, says what to do.
    """
    new, name, service = request.body, request.body.project_id, StoreProjects.on(context.service)
    changed = retry_once(
        lambda: service.add_project(name, new.document(), request.actor, new.agents, new.dry_run, borrow=new.borrow)
    )
    if changed.answer is Answer.CONFLICT:
        raise Problem(PROJECT_REFUSED, f"the project {name} exists already; `dts project set` changes it")
    report = dict(changed.document or {})
    if report["obstacles"] and not new.dry_run:
        raise _refused(f"the project {name} was not added", report["obstacles"])
    if report["adopted"] and (losing := _members(context, DEFAULT_PROJECT)):
        report["notes"].append(f"a role in default does not cover what {name} adopts: {', '.join(losing)}")
    added = None if new.dry_run else service.project(name)
    warnings = added["warnings"] if added else []
    report |= {"projectId": name, "everywhere": _members(context, EVERYWHERE), "warnings": warnings}
    return Reply(report, 201 if changed.answer is Answer.OK else 200)


def set_project(context: Context, request: Request) -> Reply:
    """Change the given settings of a project; null resets one. Only admins of the server can change quotas."""
    name, fields = request.path["projectId"], request.body.model_dump(by_alias=True, exclude_unset=True)
    changed = retry_once(lambda: StoreProjects.on(context.service).set_project(name, fields, request.actor))
    _check_found(name, changed)
    return Reply(changed.document or {})


def remove_project(context: Context, request: Request) -> Reply:
    """Remove an empty project, and revoke its tokens. If it is not empty, `obstacles` says what to do."""
    name = request.path["projectId"]
    changed = retry_once(lambda: StoreProjects.on(context.service).remove_project(name, request.actor))
    _check_found(name, changed)
    removed = changed.document or {}
    if changed.answer is Answer.FENCED:
        raise _refused(f"the project {name} was not removed", removed["obstacles"])
    warnings = [
        f"remove the {group} from the login file, or it gets that role in a later project {name}"
        for group in _members(context, name)
    ]
    return Reply({"projectId": name, **removed, "warnings": warnings})


def _members(context: Context, project: str) -> list[str]:
    return [f"{kind} {name} ({role})" for kind, name, role in members(context.service, project, current_api().access)]


def _refused(result: str, obstacles: list[str]) -> Problem:
    return Problem(PROJECT_REFUSED, "\n".join([f"{result}:", *obstacles]), obstacles=obstacles)


def _check_found(name: str, changed: ChangeResult) -> None:
    if changed.answer is Answer.NOT_FOUND:
        raise Problem(NOT_FOUND, f"there is no project {name!r}")


ROUTES = [
    machine_route(StoreProjects.give_agent, MachineTarget),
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
            201: ResponseSpec("The project is added.", ProjectAdded),
            200: ResponseSpec("It was a dry run, or the project exists already with these settings.", ProjectAdded),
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
