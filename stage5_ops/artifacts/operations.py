"""Internal. The operations on the files of tasks."""

from base64 import b64decode, b64encode
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property
from typing import Any

from common.process.tokens import Role
from common.service import codecs
from common.service.operations import Document, Operations, changes, reads
from stage5_ops.artifacts.manager.requests import artifact_handlers
from stage5_ops.artifacts.manager.store import ArtifactStore, TaskFiles
from stage5_ops.artifacts.protocol import REASONS, File
from stage5_ops.gateway.parsing import parse
from stage5_ops.gateway.protocol import Call, Model, Refused

PATH = "/api/v1/tasks/{taskId}/artifacts"
TASKS_LISTED, FILES_LISTED = 20, 10
"""For how many tasks `artifacts_of` reads the lists, and how many files of each it returns."""
BYTES = codecs.Codec(lambda data: b64encode(data).decode(), b64decode)


class StoreArtifacts(Operations):
    """An `attempt` of 0 means the latest one."""

    @reads(Role.VIEWER, f"GET {PATH}")
    def artifacts(self, task_id: str, attempt: int = 0) -> Document | None:
        """List the files that an attempt has left in $TASK_ARTIFACTS, and those that were not kept, with the reason."""
        task = self._files.task(task_id)
        return self._document(task, attempt or task.attempt) if task and attempt <= task.attempt else None

    @reads(Role.VIEWER)
    def artifacts_of(self, task_ids: Sequence[str]) -> list[Document]:
        """Return a short list for each of these tasks whose latest attempt has files, with the number of `more`.

        Beyond the first TASKS_LISTED, it has only `taskId` and `state`.
        """
        tasks = self._files.tasks(task_ids) if self._files.limits.files else []
        found = [task for task in tasks if task and task.attempt in task.uploads]
        lists = [self._document(task, task.attempt) for task in found[:TASKS_LISTED]]
        return [
            *(one | {"files": one["files"][:FILES_LISTED], "more": len(one["files"][FILES_LISTED:])} for one in lists),
            *({"taskId": one.task_id, "state": one.uploads[one.attempt].state} for one in found[TASKS_LISTED:]),
        ]

    @reads(Role.VIEWER)
    def artifact(self, task_id: str, path: str, attempt: int = 0) -> Document | None:
        """Return one file as in the list, with its `attempt` and its `offset` for `artifact_data`; None if unknown."""
        task = self._files.task(task_id)
        if task is None:
            return None
        attempt = attempt or task.attempt
        for file, offset, state in self._placed(task, attempt):
            if file.path == path:
                if state == "complete" and file.size:
                    # Raises now if it is missing. Later the download could only be cut off.
                    self._files.check_piece(task, attempt, offset)
                return {**file.model_dump(), "state": state, "attempt": attempt, "offset": offset}
        upload = task.uploads.get(attempt)
        return {"path": path, "state": upload.state} if upload and upload.size is None else None

    @reads(Role.VIEWER, result=BYTES)
    def artifact_data(self, task_id: str, attempt: int, offset: int, end: int) -> bytes:
        """Return the next bytes of an attempt's joined files, at most up to `end`. Empty if there are none."""
        task = self._files.task(task_id)
        return self._files.read(task, attempt, offset, end) if task else b""

    @changes(None, None, result=codecs.TUPLE)
    def artifact_request(self, name: str, agent: str, body: str) -> tuple[str, str]:
        """Answer a request of a direct agent, as `agent_request` does for joined ones."""
        try:
            if name not in self._handlers:
                raise Refused("UNAVAILABLE", "a task-manager is older than this agent")
            call, handle = self._handlers[name]
            return "", handle(agent, parse(call, body)).model_dump_json()
        except Refused as refused:
            return refused.code, str(refused)

    def _document(self, task: TaskFiles, attempt: int) -> Document:
        listed, upload = self._files.file_list(task, attempt), task.uploads.get(attempt)
        return {
            "taskId": task.task_id,
            "attempt": attempt,
            "attempts": sorted(task.uploads),
            "state": upload.state if upload else "none" if self._files.limits.files else "off",
            "files": [{**file.model_dump(), "state": state} for file, _, state in self._placed(task, attempt)],
            "skipped": [{**one.model_dump(mode="json"), "detail": REASONS[one.reason]} for one in listed.skipped],
            "moreSkipped": listed.more_skipped,
        }

    def _placed(self, task: TaskFiles, attempt: int) -> Iterator[tuple[File, int, str]]:
        """Yield each file with its offset in the stream, and its state."""
        offset = 0
        for file in self._files.file_list(task, attempt).files:
            upload = task.uploads[attempt]
            yield file, offset, "complete" if offset + file.size <= upload.stored else upload.state
            offset += file.size

    @cached_property
    def _files(self) -> ArtifactStore:
        return ArtifactStore(self._store)

    @cached_property
    def _handlers(self) -> dict[str, tuple[Call[Any, Any], Callable[[str, Any], Model]]]:
        return {call.name: (call, handle) for call, handle in artifact_handlers(self._store).items()}


OPERATIONS = [StoreArtifacts]
