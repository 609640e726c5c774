"""Uploads: `artifacts/list` and `artifacts/piece`. An agent uploads only for attempts that it has started."""

import hashlib
from base64 import b64decode

from common.process.failpoints import failpoint
from common.store.tasks import TaskStore
from stage5_ops.base.agent_api.artifact_protocol import (
    MAX_SKIPPED,
    PIECE,
    FileList,
    Limits,
    ListRequest,
    Own,
    PieceRequest,
    Progress,
    Skip,
    Skipped,
)
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.history.archive.objects.folder import FolderStore
from stage5_ops.history.artifacts.manager.store import ArtifactStore, TaskFiles, Upload

FENCED = Progress(answer="FENCED")
OVER_LIMIT = "some files were not kept: they exceed the server's DTS_ARTIFACTS_SIZE or DTS_ARTIFACTS_FILES"


class Uploads:
    """Thread-safe; raises Refused and Unavailable. Each request can be repeated, at any task-manager."""

    def __init__(self, store: TaskStore, files: ArtifactStore) -> None:
        self._store, self._files = store, files

    def begin(self, agent: str, request: ListRequest) -> Progress:
        """Store the list of an attempt, unless it has one."""
        task, upload = self._own(agent, request)
        if task and upload and upload.size is None:
            listed = _within(request, self._files.limits)
            self._put(task.object_name(request.attempt, "list"), listed.encode())
            # The agent has warned of what it skipped. This names no file, because only agents can mask secrets.
            dropped = OVER_LIMIT if listed.skipped and not request.skipped else ""
            upload = self._files.note(task, request.attempt, listed.size, dropped=dropped)
        return _progress(upload)

    def append(self, agent: str, request: PieceRequest) -> Progress:
        """Store a piece if it is the next one."""
        task, upload = self._own(agent, request)
        if not (task and upload and upload.size) or upload.state == "complete" or request.offset != upload.stored:
            return _progress(upload)
        # If the server has shortened the list, the agent's piece can reach beyond the end.
        length = min(PIECE, upload.size - upload.stored)
        name = task.object_name(request.attempt, request.offset // PIECE)
        self._put(name, _data(request, length)[:length])
        failpoint("artifact-piece-written")
        return _progress(self._files.note(task, request.attempt, upload.size, upload.stored + length))

    def _put(self, name: str, data: bytes) -> None:
        if isinstance(objects := self._files.objects, FolderStore):
            objects.check_room_for_artifacts(len(data))
        objects.put(name, data)

    def _own(self, agent: str, request: Own) -> tuple[TaskFiles | None, Upload | None]:
        """Return the task and the attempt's upload, if it is the agent's."""
        task = self._files.task(request.task_id) if self._files.limits.files else None
        # The history knows earlier attempts too. A boot is never used again, so it tells tasks with one id apart.
        started = {"verb": "start", "attempt": request.attempt, "agent": agent, "boot": request.boot}
        if not task or not any(started.items() <= entry.items() for entry in self._store.history(request.task_id)):
            return None, None
        # First, so that the upload does not look abandoned while the object store is away.
        return task, self._files.note(task, request.attempt)


def _progress(upload: Upload | None) -> Progress:
    if upload is None:
        return FENCED
    answer = "NO_LIST" if upload.size is None else "DONE" if upload.state == "complete" else "OK"
    return Progress(answer=answer, offset=upload.stored)


def _data(request: PieceRequest, length: int) -> bytes:
    try:
        data = b64decode(request.data_base64, validate=True)
    except ValueError:
        raise Refused("INVALID_BODY", "dataBase64: is not Base64") from None
    if hashlib.sha256(data).hexdigest() != request.sha256:
        raise Refused("INVALID_BODY", "sha256: does not match the piece; send it again")
    if not length <= len(data) <= PIECE:
        raise Refused("INVALID_BODY", f"dataBase64: this piece must have {length:,} bytes, not {len(data):,}")
    return data


def _within(listed: FileList, limits: Limits) -> FileList:
    """Return the list up to the first file that exceeds a limit. That one and all later ones are marked as not kept."""
    kept = size = 0
    for file in listed.files[: limits.files]:
        size += file.size
        if size > limits.size:
            break
        kept += 1
    reason = Skip.TOO_LARGE if size > limits.size else Skip.TOO_MANY
    skipped = [*listed.skipped, *(Skipped(path=dropped.path, reason=reason) for dropped in listed.files[kept:])]
    more = listed.more_skipped + len(skipped[MAX_SKIPPED:])
    return FileList(files=listed.files[:kept], skipped=skipped[:MAX_SKIPPED], more_skipped=min(more, 2**52))
