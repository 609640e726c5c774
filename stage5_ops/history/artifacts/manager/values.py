"""ValueUploads: receives returned values that are too large for one report. It needs no archive."""

from base64 import b64decode
from hashlib import sha256

from pydantic_core import from_json

from common.domain.result import LARGEST_RETURN
from common.store.tasks import TaskStore
from dts_client.outcomes import DEEPEST, returned_json
from stage5_ops.base.agent_api.artifact_protocol import ValuePieceAnswer, ValuePieceRequest
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.agent_api.needs import running_task
from stage5_ops.history.artifacts.manager.upload_store import UploadStore


class ValueUploads:
    """Thread-safe; raises Refused and Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._uploads = store, UploadStore(store)

    def append(self, agent: str, request: ValuePieceRequest) -> ValuePieceAnswer:
        """Store a piece. After the last one, check the value, because every reader of the task parses it."""
        running_task(self._store, agent, request, request.boot)
        try:
            piece = b64decode(request.data_base64, validate=True)
        except ValueError:
            raise Refused("INVALID_BODY", "dataBase64: is not Base64") from None
        if not request.offset + len(piece) <= request.size <= LARGEST_RETURN:
            raise Refused("INVALID_BODY", f"size: must include this piece, and be at most {LARGEST_RETURN:,}")
        stored = self._uploads.append_value(agent, request, piece)
        if stored is None:
            raise Refused("NOT_YOURS", "the attempt is being cancelled, and the store is too full for its value")
        if stored >= request.size:
            self._uploads.accept_value(request, _checked(self._uploads.value(request), request.sha256))
        return ValuePieceAnswer(stored=stored)


def _checked(data: bytes, digest: str) -> str:
    if sha256(data).hexdigest() != digest:
        raise Refused("INVALID_BODY", "sha256: is not that of the pieces")
    try:
        return returned_json(from_json(data, allow_inf_nan=False), LARGEST_RETURN)
    except ValueError:
        raise Refused("INVALID_BODY", f"the value must be JSON of at most {DEEPEST} levels and 4 MiB") from None
