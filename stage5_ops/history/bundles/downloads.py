"""BundleDownloads: reads packed bundles in pieces, for people and for agents."""

from base64 import b64encode

from common.store.tasks import TaskStore
from stage5_ops.base.agent_api.artifact_protocol import PIECE, FilesPieceAnswer, FilesPieceRequest
from stage5_ops.base.agent_api.needs import running_task
from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.archive.handle import archive_of
from stage5_ops.history.archive.objects.errors import MissingFolder, MissingObject
from stage5_ops.history.archive.reading.guard import Guard
from stage5_ops.history.bundles.store import BundleIndex


class BundleDownloads:
    """Thread-safe; raises Unavailable while the archive is unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._archive, self._index = store, archive_of(store), BundleIndex(store)
        self._guard = Guard("the archive's object store")

    def piece(self, bundle_id: str, offset: int) -> tuple[bytes, int]:
        """Return the piece at `offset`, and the packed size. That is 0 if the bundle is unknown or lost."""
        if not (stored := self._index.get(bundle_id)):
            return b"", 0
        if offset >= stored.size:
            return b"", stored.size
        if archive := self._archive:
            try:
                data = self._guard.call(lambda: archive.objects.get(stored.name, offset, offset + PIECE))
            except MissingFolder:
                # Tasks wait until the disk is back, or the files are sent again.
                self._index.note_lost(stored.name)
                raise
            except MissingObject:
                data = b""
            if len(data) == min(PIECE, stored.size - offset):
                return data, stored.size
            self._index.note_lost(stored.name)
        return b"", 0

    def for_agent(self, agent: str, request: FilesPieceRequest) -> FilesPieceAnswer:
        """Return a piece of the bundle of the agent's own running attempt. Raises Refused for any other."""
        bundle_id = running_task(self._store, agent, request, request.boot, StoredTask.files).files
        data, size = self.piece(bundle_id, request.offset)
        return FilesPieceAnswer(data_base64=b64encode(data).decode(), packed_size=size)
