"""ValuesReport: uploads large values in pieces, because Kafka and nginx take only 1 MiB at a time."""

import logging
from base64 import b64encode
from collections.abc import Sequence
from dataclasses import replace
from hashlib import sha256

from common.contracts import Report
from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.errors import Rejected, Unavailable
from common.domain.result import LARGEST_VALUE
from common.domain.task import Task
from stage5_ops.agents.artifacts.server import Server
from stage5_ops.base.agent_api.artifact_protocol import PIECE, UPLOADED, VALUE_PIECE, ValuePieceRequest
from stage5_ops.base.agent_api.errors import Refused

log = logging.getLogger("dts.reporter")

SMALLEST_PIECE = 8192


class ValuesReport:
    """Wraps a Report. The agent's spool has each whole value, so an upload continues after an outage or a crash."""

    def __init__(self, report: Report, server: Server) -> None:
        self._report, self._server, self._piece = report, server, PIECE

    def started(self, attempts: Sequence[tuple[Task | Attempt, float]]) -> None:
        self._report.started(attempts)

    def logs(self, chunks: Sequence[LogChunk]) -> None:
        self._report.logs(chunks)

    def returned(self, attempts: Sequence[Task | Attempt]) -> None:
        self._report.returned(attempts)

    def finished(self, results: Sequence[FinishedAttempt]) -> None:
        self._report.finished(
            [self._small(finished) if finished.result.returned_json else finished for finished in results]
        )

    def _small(self, finished: FinishedAttempt) -> FinishedAttempt:
        data = finished.result.returned_json.encode(errors="replace")
        if len(data) <= LARGEST_VALUE:
            return finished
        try:
            self._upload(finished.task, data)
        except Rejected as error:
            # The result is still reported. If its attempt counts, the store then fails it for the missing value.
            about = {"task_id": finished.task.task_id, "attempt": finished.task.attempt}
            log.warning("a returned value was refused: %s", error, extra=about)
        return replace(finished, result=replace(finished.result, returned_json=UPLOADED))

    def _upload(self, task: Task | Attempt, data: bytes) -> None:
        offset, digest = 0, sha256(data).hexdigest()
        while offset < len(data):
            request = ValuePieceRequest(
                task_id=task.task_id,
                attempt=task.attempt,
                boot=task.boot,
                size=len(data),
                sha256=digest,
                offset=offset,
                data_base64=b64encode(data[offset : offset + self._piece]).decode(),
            )
            try:
                offset = self._server.call(VALUE_PIECE, request).stored
            except Refused as error:
                if error.code == "UNAVAILABLE":
                    raise Unavailable(str(error)) from error
                if error.code != "TOO_LARGE" or self._piece <= SMALLEST_PIECE:
                    raise
                self._piece //= 4
