"""Download: fetches the bundle of one attempt, and waits while the server or its archive is unavailable."""

import logging
import threading
from base64 import b64decode
from collections.abc import Iterator
from contextlib import contextmanager

from common.clock import Clock
from common.contracts import Cancellation, Output
from common.domain.errors import Rejected, Unavailable
from common.domain.result import Result
from common.domain.task import Task
from common.executors.input_wait import InputWait
from dts_client.bundle_format import MAX_PACKED, InvalidBundle
from stage5_ops.agents.artifacts.server import Server
from stage5_ops.base.agent_api.artifact_protocol import FILES_PIECE, FilesPieceAnswer, FilesPieceRequest
from stage5_ops.base.agent_api.errors import Refused

log = logging.getLogger("dts.bundles")

FIRST_PAUSE, LONGEST_PAUSE = 0.05, 1.0
QUIET = 10.0
"""Seconds for which a task waits without a message."""
FILES_DELAYED = "files-delayed"


class DownloadCancelled(Exception):
    """The attempt was cancelled before it had its files."""


class Download:
    """Used by the attempt's thread. Methods that wait raise DownloadCancelled, or TimeoutError after too long."""

    def __init__(self, server: Server, task: Task, cancelled: Cancellation, output: Output, clock: Clock) -> None:
        self._server, self._task, self._cancelled, self._output, self._clock = server, task, cancelled, output, clock
        self._began, self._waited_because = clock.monotonic(), ""
        self._wait = InputWait("its files", task.spec.timeout, cancelled, clock)

    @contextmanager
    def holding(self, lock: threading.Lock) -> Iterator[None]:
        """Wait for another attempt's download of the same bundle."""
        while not lock.acquire(timeout=FIRST_PAUSE):
            if self._cancelled.is_set():
                raise DownloadCancelled
            self._wait.check_limit()
            self._report("the agent is still trying to download them from the archive")
        try:
            yield
        finally:
            lock.release()

    def pieces(self) -> Iterator[bytes]:
        """Yield the packed bundle. Raises Refused and InvalidBundle."""
        offset, size = 0, 1
        while offset < size:
            answer = self._piece(offset)
            data, size = b64decode(answer.data_base64), answer.packed_size
            if not data or size > MAX_PACKED:
                raise InvalidBundle("the bundle is damaged or missing in the archive")
            offset += len(data)
            yield data

    def with_warning(self, result: Result) -> Result:
        """Add a warning if the task had to wait, and its output does not show that."""
        if self._waited_because and self._task.workflow:
            return result.warn(FILES_DELAYED, f"it had to wait for its files: {self._waited_because}")
        return result

    def _piece(self, offset: int) -> FilesPieceAnswer:
        task, pause = self._task, FIRST_PAUSE
        request = FilesPieceRequest(task_id=task.task_id, attempt=task.attempt, boot=task.boot, offset=offset)
        while not self._cancelled.is_set():
            try:
                return self._wait.request(lambda: self._server.call(FILES_PIECE, request))
            except (Unavailable, Rejected) as error:
                # If the attempt is not ours any more, it is cancelled soon.
                if isinstance(error, Refused) and error.code != "NOT_YOURS":
                    raise
                self._report("the server or its archive is unavailable; see `dts doctor`", str(error))
            self._wait.pause(pause)
            pause = min(LONGEST_PAUSE, 1.5 * pause)
        raise DownloadCancelled

    def _report(self, why: str, detail: str = "") -> None:
        """Report the wait once. Only the log gets `detail`, which may have the server's addresses and paths."""
        if self._waited_because or self._clock.monotonic() - self._began < QUIET:
            return
        self._waited_because = why
        log.warning("a task waits for its files: %s", detail or why, extra={"task_id": self._task.task_id})
        # Later tasks of a workflow read this output as data.
        if not self._task.workflow:
            self._output.write(f"dts: waiting for the task's files: {why}\n".encode())
