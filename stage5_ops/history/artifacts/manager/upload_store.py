"""UploadStore: the uploads that are under way in Redis, of files and of returned values."""

from common.domain.output import as_bytes
from common.features.stage5.run_warnings import upload_lost
from common.redis_client.connect import redis_errors
from common.redis_client.when_full import write_when_full
from common.store.base import milliseconds
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.base.agent_api.artifact_protocol import ValuePieceRequest
from stage5_ops.history.archive.keys import ArchiveKeys
from stage5_ops.history.artifacts.keys import VALUE

KEPT = 86_400_000
"""How many ms the upload of a value waits for its result."""


class UploadStore:
    """Thread-safe; raises Unavailable. Repeating a call is safe."""

    def __init__(self, store: TaskStore) -> None:
        self._redis, self._keys, self._uploads = store.redis, store.keys, ArchiveKeys(store.keys).uploads
        self._scripts = Scripts(store.redis, store.keys, "stage5_ops.history.artifacts.scripts")

    def any_files_due(self) -> bool:
        """Return whether the files of a task have not arrived yet."""
        with redis_errors():
            return bool(self._redis.exists(self._uploads))

    def warn_of_lost_files(self, wait: float, limit: int) -> int:
        """Check up to `limit` tasks whose upload has made no progress for `wait` seconds. Returns their number."""
        text = upload_lost("<agent>").split("<agent>")
        return int(self._scripts.call("lost_uploads", "", [self._uploads], [milliseconds(wait), limit, *text]))

    def append_value(self, agent: str, request: ValuePieceRequest, piece: bytes) -> int | None:
        """Store a piece of a value if it is the next one. Returns how many bytes are stored.

        None: the value is dropped, because the store is full and the attempt is being cancelled.
        """
        args: list[str | int | bytes] = [request.sha256, request.offset, piece, KEPT, request.attempt]
        keys = [self._value_key(request), self._keys.task(request.task_id)]
        stored = int(self._scripts.call("append_value", agent, keys, args))
        return None if stored < 0 else stored

    def value(self, request: ValuePieceRequest) -> bytes:
        """Return the joined pieces of the value that this request belongs to."""
        with redis_errors():
            return as_bytes(str(self._redis.hget(self._value_key(request), "data") or ""))

    def accept_value(self, request: ValuePieceRequest, checked: str) -> None:
        """Store the checked JSON of a value, for the attempt's result."""
        # The store has taken the pieces, and the result deletes them.
        write_when_full(self._redis, "HSET", self._value_key(request), "checked", checked)

    def _value_key(self, request: ValuePieceRequest) -> str:
        return f"{self._keys.namespace}{VALUE}{request.task_id}:{request.attempt}"
