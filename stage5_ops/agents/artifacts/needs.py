"""NeededArtifacts: downloads the files of needed tasks to $TASK_NEEDS/NAME/artifacts/."""

import hashlib
import re
from base64 import b64decode
from collections.abc import Sequence
from dataclasses import replace
from fnmatch import fnmatchcase
from pathlib import Path

from common.clock import Clock
from common.contracts import Cancellation
from common.domain.errors import Rejected, Unavailable
from common.domain.needed import NeededUpload
from common.domain.task import Task, TaskSpec
from common.executors.incomplete_inputs import IncompleteInput, withhold
from common.executors.input_wait import InputWait
from stage5_ops.agents.artifacts.server import KnownLimits, Server
from stage5_ops.base.agent_api import artifact_protocol as protocol
from stage5_ops.base.agent_api.artifact_protocol import REASONS, File, NeededListAnswer, Own
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.agent_api.protocol import A, Call, Q

FOLDER, KEPT, MISSING = "artifacts", "artifactsKept", "artifactsMissing"
FIRST_PAUSE, LONGEST_PAUSE = 0.05, 1.0
RECONNECT = 30.0
"""After an outage of the server, an upload looks abandoned until its agent is back. Seconds to wait for that."""
_FIND = re.compile(r"""^[^#\n]*\bfind\s[^#\n|;]*TASK_NEEDS["}]*/([^/\s"]+)"?/artifacts\b""", re.MULTILINE)


class _CancelledError(Exception):
    """The attempt was cancelled while it waited."""


class NeededArtifacts:
    """See ExecutorContext.needed_files. Thread-safe."""

    def __init__(self, server: Server, limits: KnownLimits, clock: Clock) -> None:
        self._server, self._limits, self._clock = server, limits, clock

    def __call__(self, task: Task, directory: Path, cancelled: Cancellation) -> list[IncompleteInput]:
        if cancelled.is_set() or not self._limits.keeps_files():
            return []
        # The same for all needed tasks, so that `cp -r "$TASK_NEEDS/NAME/artifacts/." .` works without files too.
        for needed in directory.iterdir():
            (needed / FOLDER).mkdir()
        own = Own(task_id=task.task_id, attempt=task.attempt, boot=task.boot)
        download = _Download(self._server, own, task.spec.timeout, cancelled, self._clock)
        try:
            uploads = task.granted_needs.uploads if task.granted_needs else download.list_uploads()
            withheld = download.into(directory, uploads)
        except _CancelledError:
            return []
        return [replace(entry, is_searched=_is_searched(entry, task.spec)) for entry in withheld]


def _is_searched(entry: IncompleteInput, spec: TaskSpec) -> bool:
    """Return whether the command starts `find` at these artifacts, and does not handle missing ones.

    `find` neither follows nor reads a link that it gets by name, so only the text shows it. An empty folder in place of
    the link would show it, but then `rsync --delete` would empty its target before the step fails.
    """
    text = spec.content if isinstance(spec.content, str) else "\n".join(spec.content)
    if KEPT in text or MISSING in text:
        return False
    return any(fnmatchcase(entry.link.parent.name, step) for step in _FIND.findall(text))


class _Download:
    """While the server or its archive is away, it waits."""

    def __init__(self, server: Server, own: Own, timeout: float, cancelled: Cancellation, clock: Clock) -> None:
        self._server, self._own, self._cancelled, self._clock = server, own, cancelled, clock
        self._pause, self._answering_since = FIRST_PAUSE, clock.monotonic()
        self._wait = InputWait("the artifacts of the tasks that it needs", timeout, cancelled, clock)

    def list_uploads(self) -> list[NeededUpload]:
        needs = self._ask(protocol.NEEDS, self._own).needs
        return [NeededUpload(need.task_id, need.name, need.attempt) for need in needs]

    def into(self, directory: Path, uploads: Sequence[NeededUpload]) -> list[IncompleteInput]:
        if not uploads:
            return []
        there = {entry.name for entry in directory.iterdir()}
        return [
            _withhold_files(directory / need.name, missing)
            for need in uploads
            if need.name in there and (missing := self._fetch(need, directory / need.name / FOLDER))
        ]

    def _fetch(self, need: NeededUpload, folder: Path) -> list[str]:
        """Write the files of one task. Returns a line for each that is missing."""
        request = protocol.NeededListRequest(**dict(self._own), need=need.task_id, need_attempt=need.attempt)
        listed = self._wait_for(request)
        if listed.state == "missing":
            return ["the list of its files is damaged or missing in the archive"]
        gone = f"its agent has sent nothing for {listed.wait:g} s"
        missing = [f"no file reached dts: {gone}"] if listed.state == "lost" and not listed.files else []
        stream, end = _Stream(self, request), 0
        for file in listed.files:
            end += file.size
            if end > listed.stored:
                missing.append(f"{file.path} did not reach dts: {gone}")
            elif not _write(file, stream, folder):
                missing.append(f"{file.path} is damaged or missing in the archive")
        missing += [f"{skipped.path} was not kept: {REASONS[skipped.reason]}" for skipped in listed.skipped]
        if listed.more_skipped:
            missing.append(f"{listed.more_skipped:,} more were not kept; `dts artifacts {need.task_id}` says why")
        return missing

    def _wait_for(self, request: protocol.NeededListRequest) -> NeededListAnswer:
        while True:
            listed = self._ask(protocol.NEEDED_LIST, request)
            settled = self._clock.monotonic() - self._answering_since >= min(RECONNECT, listed.wait)
            if listed.state in ("complete", "missing") or (listed.state == "lost" and settled):
                return listed
            self._rest()

    def piece(self, request: protocol.NeededListRequest, offset: int) -> bytes:
        asked = protocol.NeededPieceRequest(**dict(request), offset=offset)
        return b64decode(self._ask(protocol.NEEDED_PIECE, asked).data_base64)

    def _ask(self, call: Call[Q, A], request: Q) -> A:
        while not self._cancelled.is_set():
            try:
                return self._wait.request(lambda: self._server.call(call, request))
            except (Unavailable, Rejected) as error:
                if isinstance(error, Refused) and error.code != "NOT_YOURS":
                    raise
                # If the attempt is not ours any more, it is cancelled soon.
                self._rest()
                self._answering_since = self._clock.monotonic()
        raise _CancelledError

    def _rest(self) -> None:
        self._wait.pause(self._pause)
        self._pause = min(LONGEST_PAUSE, 1.5 * self._pause)


class _Stream:
    """Reads the joined files of one task from the beginning."""

    def __init__(self, download: _Download, request: protocol.NeededListRequest) -> None:
        self._download, self._request = download, request
        self._offset, self._buffer = 0, memoryview(b"")

    def read(self, most: int) -> memoryview:
        """Return the next bytes. If the archive has lost them, it returns none and skips `most` bytes."""
        if not self._buffer:
            self._buffer = memoryview(self._download.piece(self._request, self._offset))
        data, self._buffer = self._buffer[:most], self._buffer[most:]
        self._offset += len(data) or most
        return data


def _withhold_files(folder: Path, missing: Sequence[str]) -> IncompleteInput:
    """Move the files that have arrived to another name, for a step that can work with only some of them."""
    (folder / FOLDER).rename(folder / KEPT)
    (folder / MISSING).write_text("".join(f"{line}\n" for line in missing), "utf-8")
    more = f" (and {len(missing) - 1:,} more)" if len(missing) > 1 else ""
    return withhold(folder / FOLDER, f"is incomplete: {missing[0][:400]}{more}")


def _write(file: File, stream: _Stream, folder: Path) -> bool:
    """Write the next file of the stream. If it is not whole, delete it and return False."""
    # Its path was validated, and only the agent can enter the folder yet.
    target, digest, left = folder / file.path, hashlib.sha256(), file.size
    target.parent.mkdir(parents=True, exist_ok=True)
    target.touch(0o777 if file.executable else 0o666, exist_ok=False)
    with target.open("wb") as written:
        while left and (data := stream.read(left)):
            left -= written.write(data)
            digest.update(data)
    if left or digest.hexdigest() != file.sha256:
        target.unlink()
        return False
    return True
