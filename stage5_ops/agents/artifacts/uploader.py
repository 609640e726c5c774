"""Uploader: sends the spooled files to the server, on its own thread and connections."""

import hashlib
import logging
import math
import threading
from base64 import b64encode
from dataclasses import dataclass, replace
from pathlib import Path

from common.clock import Clock
from common.domain.errors import DtsError
from common.process.service import Service
from stage5_ops.agents.artifacts.server import Server
from stage5_ops.agents.artifacts.spool import ArtifactSpool, DamagedSpoolError, read_list, read_piece
from stage5_ops.base.agent_api.artifact_protocol import LIST, PUT_PIECE, Own, PieceRequest, Progress

log = logging.getLogger("dts.artifacts")

ADOPT_EVERY = 30.0
"""Seconds between two searches for files of earlier boots, which may still have been stopping at the last one."""


@dataclass(frozen=True, slots=True)
class _Upload:
    of: Own
    size: int
    moved: dict[int, int]
    offset: int = 0


class Uploader(Service):
    """Attempts take turns, a piece at a time. So a large upload holds up no small one, and none looks abandoned.

    When the agent stops, it sends the rest, unless `hurry` is set, the server is away or `drain` seconds have passed.
    """

    name = "artifacts"

    def __init__(
        self, spool: ArtifactSpool, server: Server, clock: Clock, drain: float | None, hurry: threading.Event
    ) -> None:
        self._spool, self._server, self._clock, self._drain, self._hurry = spool, server, clock, drain, hurry
        self._begun: dict[Path, _Upload] = {}
        self._next_adoption = float("-inf")
        self.wakeup = spool.added

    def step(self) -> float:
        if self._clock.monotonic() >= self._next_adoption:
            self._next_adoption = self._clock.monotonic() + ADOPT_EVERY
            self._spool.adopt()
        if not self._spool.waiting:
            return ADOPT_EVERY
        path, over = self._spool.waiting.popleft(), False
        try:
            over = self._send_next(path)
        except (FileNotFoundError, DamagedSpoolError) as error:
            log.error("files of a task are lost, because %s is damaged: %s", path, error)  # noqa: TRY400
            over = True
        finally:
            if over:
                self._begun.pop(path, None)
                self._spool.remove(path)
            else:
                self._spool.waiting.append(path)
        return 0.0

    def close(self) -> None:
        end = math.inf if self._drain is None else self._clock.monotonic() + self._drain
        try:
            while self._spool.waiting and not self._hurry.is_set() and self._clock.monotonic() < end:
                self.step()
        except (DtsError, OSError) as error:
            log.warning("files can't be uploaded: %s", error)
        if left := len(self._spool.waiting):
            log.warning("the files of %d attempts stay on disk until this agent starts again", left)

    def _send_next(self, path: Path) -> bool:
        """Send the list or the next piece of an attempt. Returns whether its upload is over.

        After any error the files stay, because somebody can repair a proxy or upgrade a task-manager.
        """
        upload = self._begun.get(path)
        if upload is None:
            listed, moved = read_list(path)
            upload = _Upload(Own(task_id=listed.task_id, attempt=listed.attempt, boot=listed.boot), listed.size, moved)
            progress = self._server.call(LIST, listed)
        else:
            progress = self._send_piece(path, upload)
        if progress.answer == "NO_LIST":
            self._begun.pop(path, None)
        elif progress.answer == "OK":
            self._begun[path] = replace(upload, offset=progress.offset)
        elif progress.answer != "DONE":
            known = {"task_id": upload.of.task_id, "attempt": upload.of.attempt}
            log.warning("files are dropped, because the server no longer accepts files of this attempt", extra=known)
        return progress.answer not in ("OK", "NO_LIST")

    def _send_piece(self, path: Path, upload: _Upload) -> Progress:
        data = read_piece(path, upload.offset, upload.size, upload.moved)
        digest, text = hashlib.sha256(data).hexdigest(), b64encode(data).decode()
        piece = PieceRequest(**dict(upload.of), offset=upload.offset, data_base64=text, sha256=digest)
        return self._server.call(PUT_PIECE, piece)
