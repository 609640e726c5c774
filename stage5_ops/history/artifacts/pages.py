"""The files of tasks in the console: the lists on the pages of tasks and workflows, and the download."""

from collections.abc import Sequence

from flask import Response, request

from common.domain.errors import CorruptTask, Unavailable
from common.features.operations.declarations import Document, role_of
from common.features.workflows.answers import StepDocument
from stage4_api.api.handling.requests import RawLog, parse_path, parse_query
from stage5_ops.console.page_request import PageRequest, PageRoute
from stage5_ops.history.artifacts.documents import Artifacts
from stage5_ops.history.artifacts.operations import StoreArtifacts
from stage5_ops.history.artifacts.routes import attachment


def files_of_task(visit: PageRequest, task_id: str, attempt: int) -> Artifacts | dict[str, str] | None:
    """Return the list for artifacts.html. The task's page is shown even if the archive is unavailable."""
    try:
        return StoreArtifacts.on(visit.context.service).artifacts(task_id, attempt) if attempt else None
    except Unavailable:
        return {"state": "away"}
    except CorruptTask:
        return None


def files_of_workflow(visit: PageRequest, tasks: Sequence[StepDocument]) -> Sequence[Document] | None:
    """Return the lists for workflow-artifacts.html, each with its task's name. None if the archive is unavailable."""
    names = {task["taskId"]: task["name"] for task in tasks if task["startedAt"] and not task["skipped"]}
    try:
        found = StoreArtifacts.on(visit.context.service).artifacts_of(list(names)) if names else []
    except Unavailable:
        return None
    except CorruptTask:
        return []
    return [{**listing, "name": names[listing["taskId"]]} for listing in found]


def download(visit: PageRequest) -> Response:
    """Download a file."""
    task_id = parse_path({"taskId": visit.path["task_id"]})["taskId"]
    return attachment(visit.context, task_id, visit.path["path"], parse_query(RawLog, request.args).attempt)


TEMPLATE_GLOBALS = {"files_of_task": files_of_task, "files_of_workflow": files_of_workflow}
PAGES = [PageRoute("GET", "/tasks/<task_id>/artifacts/<path:path>", role_of(StoreArtifacts.artifact), download)]
