"""NeededDownloads: `needs/artifacts…`. An agent reads only files that one of its running attempts needs."""

from base64 import b64encode

from common.domain.ids import name_of
from common.domain.result import Reason
from common.store.tasks import TaskStore
from stage5_ops.base.agent_api import artifact_protocol as protocol
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.agent_api.needs import needs_of
from stage5_ops.history.archive.objects import DamagedObject, MissingObject
from stage5_ops.history.artifacts.manager.store import ArtifactStore, TaskFiles


class NeededDownloads:
    """Thread-safe; raises Refused and Unavailable.

    An object that is gone is reported as such, because the task would otherwise wait for it for ever.
    """

    def __init__(self, store: TaskStore, files: ArtifactStore) -> None:
        self._store, self._files = store, files

    def with_files(self, agent: str, request: protocol.Own) -> protocol.NeedsAnswer:
        """Return the needed tasks whose last attempt has left files."""
        needs = needs_of(self._store, agent, request, request.boot)
        found = [
            protocol.NeededFiles(task_id=task.task_id, name=name_of(task.task_id, needs.workflow), attempt=task.attempt)
            for task in self._files.tasks(needs.given(self._store, needs.task_ids))
            # A task that was skipped after a retry still has the files of its earlier run.
            if task and task.attempt in task.uploads and task.reason != Reason.SKIPPED
        ]
        return protocol.NeedsAnswer(needs=found)

    def file_list(self, agent: str, request: protocol.NeededListRequest) -> protocol.NeededListAnswer:
        """Return the state of a needed task's upload and, when that has ended, its files."""
        task, wait = self._needed(agent, request), self._files.wait
        upload = task.uploads.get(request.need_attempt) if task else None
        if upload and upload.state == "uploading":
            return protocol.NeededListAnswer(state="uploading", stored=upload.stored, wait=wait)
        try:
            if task and upload:
                listed = _for_agents(self._files.file_list(task, request.need_attempt))
                return protocol.NeededListAnswer(**dict(listed), state=upload.state, stored=upload.stored, wait=wait)
        except MissingObject, DamagedObject:
            pass
        return protocol.NeededListAnswer(state="missing", stored=0, wait=wait)

    def piece(self, agent: str, request: protocol.NeededPieceRequest) -> protocol.NeededPieceAnswer:
        """Return a part of a needed task's stream."""
        task, end = self._needed(agent, request), request.offset + protocol.PIECE
        try:
            data = self._files.read(task, request.need_attempt, request.offset, end) if task else b""
        except MissingObject, DamagedObject:
            data = b""
        return protocol.NeededPieceAnswer(data_base64=b64encode(data).decode())

    def _needed(self, agent: str, request: protocol.NeededListRequest) -> TaskFiles | None:
        needs = needs_of(self._store, agent, request, request.boot)
        if request.need not in needs.task_ids or not needs.given(self._store, [request.need]):
            raise Refused("NOT_YOURS", "the task does not need that one; ask for a `taskId` from `needs/artifacts`")
        return self._files.task(request.need)


def _for_agents(listed: protocol.FileList) -> protocol.FileList:
    """Count the files with secrets or keys without naming them, because an agent of 0.25.0 lacks those reasons."""
    newer = (protocol.Skip.SECRET, protocol.Skip.KEYS)
    named = [skipped for skipped in listed.skipped if skipped.reason not in newer]
    more = listed.more_skipped + len(listed.skipped) - len(named)
    return listed.model_copy(update={"skipped": named, "more_skipped": more})
