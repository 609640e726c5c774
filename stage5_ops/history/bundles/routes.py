"""Bundles in the REST API."""

from base64 import b64decode
from itertools import chain

from flask import Response
from pydantic import Field

from common.features.operations.declarations import retry_once, role_of
from dts_client.bundle_format import ID
from stage4_api.api.handling.operation_routes import plain_route, route_for
from stage4_api.api.handling.problems import INVALID_BODY, INVALID_TASK, NOT_FOUND, TOO_MANY_STREAMS, Problem
from stage4_api.api.handling.requests import json_body
from stage4_api.api.handling.routes import ApiModel, Context, NoQuery, Reply, Request, ResponseSpec, Route
from stage5_ops.base.agent_api.artifact_protocol import LARGEST_BODY
from stage5_ops.base.attachments import attachment_response
from stage5_ops.history.bundles.documents import Bundle, BundleProgress, ReplacedFiles
from stage5_ops.history.bundles.operations import PATH, Bundles, read_file

IDS = {"bundleId": (f"^{ID}$", "bundle")}


class BundlePiece(ApiModel):
    """A piece of a packed bundle."""

    packed_sha256: str = Field(description="the SHA-256 of the whole packed bundle, in hex")
    packed_size: int = Field(ge=0, lt=2**53, description="the size of the whole packed bundle")
    offset: int = Field(0, ge=0, lt=2**53, description="where this piece begins")
    data_base64: str = Field("", description="512 KiB, or the rest; leave it out to ask which piece is next")


class NewFiles(ApiModel):
    """The new files of a task."""

    bundle_id: str = Field(pattern=f"^{ID}$", description="the id of an uploaded bundle")


class FileQuery(NoQuery):
    """Selects a file of a bundle."""

    path: str = Field(max_length=1024, description="the file's path in the bundle")


def put_bundle_piece(context: Context, request: Request) -> Reply:
    """Upload a piece of a packed bundle. It can be repeated. With the last piece, the whole bundle is verified."""
    piece, put = request.body, Bundles.on(context.service).put_bundle_piece
    try:
        data = b64decode(piece.data_base64, validate=True)
    except ValueError:
        raise Problem(INVALID_BODY, "dataBase64: is not Base64") from None
    bundle_id = request.path["bundleId"]
    return Reply(retry_once(lambda: put(bundle_id, piece.packed_sha256, piece.packed_size, piece.offset, data)))


def download_bundle_file(context: Context, request: Request) -> Response:
    """Download a file of a bundle, always as an attachment."""
    bundle_id, path = request.path["bundleId"], request.query.path
    if not (found := read_file(Bundles.on(context.service), bundle_id, path)):
        raise Problem(NOT_FOUND, f"there is no bundle {bundle_id!r} with a file {path[:200]!r}")
    entry, content = found
    # An error in the first chunk is raised now. Later the download could only be cut off.
    return attachment_response(context, path, entry.size, chain([next(content)], content))


ROUTES = [
    plain_route(Bundles.bundle, ResponseSpec("The files.", Bundle), problems=(NOT_FOUND,), ids=IDS, named="getBundle"),
    route_for(
        Bundles.put_bundle_piece,
        put_bundle_piece,
        {200: ResponseSpec("How far the bundle is stored.", BundleProgress)},
        body=json_body(BundlePiece, LARGEST_BODY),
        problems=(INVALID_BODY, NOT_FOUND),
        ids=IDS,
    ),
    plain_route(
        Bundles.replace_files,
        ResponseSpec("Which tasks have the bundle.", ReplacedFiles),
        body=json_body(NewFiles, 1024),
        problems=(INVALID_BODY, INVALID_TASK, NOT_FOUND),
    ),
    Route(
        method="GET",
        path=f"{PATH}/file",
        role=role_of(Bundles.bundle_data),
        handler=download_bundle_file,
        query=FileQuery,
        answers={200: ResponseSpec("The file.", content_type="application/octet-stream")},
        problems=(NOT_FOUND, TOO_MANY_STREAMS),
        ids=IDS,
    ),
]
