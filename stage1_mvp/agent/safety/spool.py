"""Spool: keeps results on disk until they are stored.

Each boot has a file, `<spool>/<boot>`, with one result per line. An empty line means that all results before it are
stored. If an agent is killed while Redis is away, its next boot first reports the results in that file, and only then
requeues the tasks of the killed boot.

A boot is one run of an agent, from its start until it stops or loses its lease. Each boot has a new id. From stage 3
on, a result that is on the bus moves to a file `<spool>/<boot>.<letter>` until it is in Redis.
"""

import errno
import fcntl
import json
import logging
import os
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO

from pydantic_core import to_json

from common.contracts import Report
from common.domain.attempt import FinishedAttempt, decode_finished, encode_finished
from common.domain.errors import BadMessage
from common.process.logs import task_fields

log = logging.getLogger("dts.spool")

ALL_STORED_MARKER = b"\n"
"""The empty line that marks all results before it as stored."""
MAX_FILE_BYTES = 4_194_304
"""The size at which the file is emptied even if the agent is busy, in bytes."""


class Spool:
    """The file with the results of one boot. Only one thread may use it at a time.

    If the disk is full, the Spool logs a warning and raises nothing. Results that are not stored yet are then only in
    memory.
    """

    def __init__(self, directory: Path, boot_id: str) -> None:
        """Set up a file, named `boot_id`, that keeps results until Redis has them. The first write creates it."""
        self.directory = directory
        self._path = directory / boot_id
        self._fd: int | None = None
        self._size = 0
        self._all_stored = True
        self._write_failed = False

    def sibling(self, suffix: str) -> Spool:
        """Return a further file of the same boot, `<boot>.<suffix>`."""
        return Spool(self.directory, f"{self._path.name}.{suffix}")

    def append(self, results: Sequence[FinishedAttempt]) -> None:
        """Append results to the file, one JSON line each, so that they can still be sent after a crash.

        They survive a crash of this process, but not of the machine (there is no fsync).
        """
        lines = b"".join(to_json(encode_finished(finished)) + b"\n" for finished in results)
        if self._all_stored and self._size:
            # Redis has all older results in the file. An empty line marks that, so that a restart skips them.
            lines = ALL_STORED_MARKER + lines
        self._all_stored = False
        try:
            self._write_lines(lines)
            self._write_failed = False
        except OSError as error:
            # The results are still in memory, so go on. Warn only once until a write succeeds again.
            if not self._write_failed:
                self._write_failed = True
                log.warning("results can't be written to disk: %s: %s", self._path, error.strerror)

    def _write_lines(self, lines: bytes) -> None:
        """Write whole lines to the file. The first call creates and locks the file. Raises OSError."""
        if self._fd is None:
            self.directory.mkdir(0o700, parents=True, exist_ok=True)
            self._fd = os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
            # The lock shows other agent processes that this file is in use, so that they don't send its results.
            fcntl.flock(self._fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        written = os.write(self._fd, lines)
        if written == len(lines):
            self._size += written
            return
        # The disk is full. Remove the line that was written only in part, or else the next line could not be read.
        end_of_whole_lines = lines.rfind(b"\n", 0, written) + 1
        self._size += end_of_whole_lines
        os.ftruncate(self._fd, self._size)
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    @property
    def is_oversized(self) -> bool:
        """Whether the file should be emptied even if the agent is busy."""
        return self._size > MAX_FILE_BYTES

    def mark_all_stored(self) -> None:
        """Note that the store (Redis) has all results in this file, so that they need not be sent again.

        Usually this only sets a flag. The next append or truncation updates the file.
        """
        self._all_stored = True
        if self.is_oversized:
            self.truncate_if_all_stored()

    def truncate_if_all_stored(self) -> None:
        """Empty the file if all its results are stored. Call it when there is nothing else to do."""
        if self._all_stored and self._size and self._fd is not None:
            try:
                os.ftruncate(self._fd, 0)
                self._size = 0
            except OSError as error:
                log.warning("the spool can't be emptied: %s: %s", self._path, error.strerror)

    def close(self) -> None:
        """Close the file. Delete it if Redis has all its results; otherwise the restarted agent sends them."""
        if self._fd is not None:
            os.close(self._fd)
            self._fd = None
            if self._all_stored:
                self._path.unlink(missing_ok=True)

    def replay(self, report: Report) -> None:
        """Report the results that this agent left on disk before it restarted, and delete their files.

        If this raises Unavailable, it can be repeated.
        """
        for path in self._files_of_other_boots():
            with path.open("rb") as file:
                try:
                    fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                except BlockingIOError:
                    # The process that writes this file still runs.
                    continue
                results = _read_unstored(file, path)
                report.finished(results)
                path.unlink(missing_ok=True)
            if results:
                log_fields = task_fields((finished.task.task_id, finished.task.attempt) for finished in results)
                log.warning("%d results of an earlier boot are reported now", len(results), extra=log_fields)

    def read_unreported_results(self) -> list[FinishedAttempt]:
        """Return the results that earlier runs of this agent left on disk, without sending them. Raises OSError."""
        results: list[FinishedAttempt] = []
        for path in self._files_of_other_boots():
            # `replay` may have deleted it meanwhile.
            with suppress(FileNotFoundError), path.open("rb") as file:
                results += _read_unstored(file, path)
        return results

    def _files_of_other_boots(self) -> list[Path]:
        """Return the files with results that other runs of this agent have written, sorted by name."""
        try:
            paths = [path for path in self.directory.iterdir() if path != self._path]
        except FileNotFoundError:
            return []
        # Skip the extra files of the current run, which are named `<boot id>.<letter>`.
        own_prefix = f"{self._path}."
        return sorted(path for path in paths if not str(path).startswith(own_prefix))


def _read_unstored(file: IO[bytes], path: Path) -> list[FinishedAttempt]:
    """Return the results in the file that Redis may not have yet.

    The writer adds an empty line (ALL_STORED_MARKER) when all results before it are stored, so only those after the
    last such line count.
    """
    unstored: list[tuple[int, bytes]] = []
    for number, line in enumerate(file, 1):
        if line == ALL_STORED_MARKER:
            unstored.clear()
        else:
            unstored.append((number, line))
    return list(_decode_lines(unstored, path))


def _decode_lines(lines: Iterable[tuple[int, bytes]], path: Path) -> Iterator[FinishedAttempt]:
    """Yield the result in each (line number, line). A damaged line is logged and skipped."""
    for number, line in lines:
        try:
            yield decode_finished(json.loads(line))
        except (ValueError, BadMessage) as error:
            # The process was killed while it wrote this line.
            log.warning("a result on disk can't be read: %s line %d: %s", path, number, error)
