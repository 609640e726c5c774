"""The files of a task in the REST API."""

from flask import Response

from common.features.operations.declarations import role_of
from stage4_api.api.handling.operation_routes import route_for
from stage4_api.api.handling.problems import CORRUPT_TASK, NOT_FOUND, STILL_UPLOADING, TOO_MANY_STREAMS, Problem
from stage4_api.api.handling.requests import RawLog
from stage4_api.api.handling.routes import PATH_PARAMETERS, Context, Reply, Request, ResponseSpec, Route
from stage5_ops.base.agent_api.artifact_paths import LONGEST_PATH
from stage5_ops.base.attachments import attachment_response
from stage5_ops.history.artifacts.documents import Artifacts
from stage5_ops.history.artifacts.download import file_pieces
from stage5_ops.history.artifacts.operations import PATH, StoreArtifacts


def list_artifacts(context: Context, request: Request) -> Reply:
    """List the files that an attempt has left in $TASK_ARTIFACTS, and those that were not kept, with the reason."""
    task_id, attempt = request.path["taskId"], request.query.attempt
    found = StoreArtifacts.on(context.service).artifacts(task_id, attempt)
    if found is None:
        so_far = context.progress(task_id).attempt
        raise Problem(NOT_FOUND, f"there is no attempt {attempt}; it has had {so_far} so far")
    return Reply(found)


def download_artifact(context: Context, request: Request) -> Response:
    """Download a file, always as an attachment. Write the slashes in its path as they are, and escape all else."""
    return attachment(context, request.path["taskId"], request.path["path"], request.query.attempt)


def attachment(context: Context, task_id: str, path: str, attempt: int) -> Response:
    """Return the response with a file."""
    service = StoreArtifacts.on(context.service)
    file = service.artifact(task_id, path, attempt)
    if file is None:
        context.progress(task_id)
        raise Problem(NOT_FOUND, f"that attempt has no file {path[:200]!r}; `dts artifacts {task_id}` lists its files")
    if file["state"] == "uploading":
        raise Problem(STILL_UPLOADING, "its agent is still uploading the files; try again in a moment")
    if file["state"] == "lost":
        raise Problem(NOT_FOUND, "the file did not reach dts; it will if its agent comes back")
    return attachment_response(context, path, file["size"], file_pieces(service, task_id, file))


ROUTES = [
    route_for(
        StoreArtifacts.artifacts,
        list_artifacts,
        {200: ResponseSpec("The files.", Artifacts)},
        query=RawLog,
        problems=(NOT_FOUND, CORRUPT_TASK),
    ),
    Route(
        method="GET",
        path=f"{PATH}/{{path}}",
        role=role_of(StoreArtifacts.artifact),
        handler=download_artifact,
        query=RawLog,
        answers={200: ResponseSpec("The file.", content_type="application/octet-stream")},
        problems=(NOT_FOUND, STILL_UPLOADING, CORRUPT_TASK, TOO_MANY_STREAMS),
        ids={**PATH_PARAMETERS, "path": (rf"^.{{1,{LONGEST_PATH}}}$", "file")},
    ),
]
