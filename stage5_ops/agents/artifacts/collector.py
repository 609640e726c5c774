"""Collector: moves or copies the files in $TASK_ARTIFACTS to the spool.

The agent may be root, and the directory another user's. So everything is opened by descriptors without following
links, and is judged after it was opened.
"""

import errno
import hashlib
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import PurePosixPath

from stage5_ops.agents.artifacts.server_keys import KeyFinder
from stage5_ops.agents.artifacts.spool import SpoolWriter
from stage5_ops.agents.secrets.leaks import LeakFinder
from stage5_ops.base.agent_api.artifact_paths import LONGEST_PATH, escape_name, is_path
from stage5_ops.base.agent_api.artifact_protocol import MAX_SKIPPED, PIECE, File, FileList, Limits, Skip, Skipped

DEEPEST = 32
"""How many levels of folders are read."""
LONGEST_LIST = 600_000
"""How many bytes the list of kept files may have as JSON, so that it fits one request with those that were not kept."""
SMALLEST_MOVED = 1_048_576
"""Smaller files are copied, because each moved one costs an fsync."""
_FLAGS = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_NOCTTY
_FULL = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)


class _NotKeptError(Exception):
    def __init__(self, reason: Skip) -> None:
        self.reason = reason


class Collector:
    """Collects the files of one attempt, whose user has this `uid`.

    `may_move` says that no process of the attempt can still have them open.
    """

    def __init__(self, writer: SpoolWriter, limits: Limits, uid: int, leaks: LeakFinder, *, may_move: bool) -> None:
        self._writer, self._limits, self._uid, self._may_move = writer, limits, uid, may_move
        self._leaks = leaks
        self._files: list[File] = []
        self._file_paths: set[str] = set()
        self._folder_paths: set[str] = set()
        self._skipped: list[Skipped] = []
        self._more_skipped = self._list_bytes = 0

    def collect(self, directory: str) -> FileList:
        """Write the files to the spool, in the order of their names. Returns what was kept and what was not."""
        if os.path.lexists(directory):
            self._add(None, directory, "")
        return FileList(files=self._files, skipped=self._skipped, more_skipped=self._more_skipped)

    def _add(self, parent: int | None, name: str, path: str) -> None:
        try:
            if path and (not is_path(path) or path.count("/") > DEEPEST):
                raise _NotKeptError(Skip.NAME)
            with self._opened(parent, name) as (handle, seen):
                if stat.S_ISDIR(seen.st_mode):
                    self._add_folder(handle, path)
                elif path:
                    self._add_file(handle, seen, self._leaks.masked(path))
                else:
                    raise _NotKeptError(Skip.UNREADABLE)
        except _NotKeptError as error:
            self._skip(path, error.reason)
        except OSError as error:
            self._skip(path, Skip.NO_SPACE if error.errno in _FULL else Skip.UNREADABLE)

    @contextmanager
    def _opened(self, parent: int | None, name: str) -> Iterator[tuple[int, os.stat_result]]:
        # Checked before too, because opening a device can have effects.
        self._check(os.stat(name, dir_fd=parent, follow_symlinks=False))
        handle = os.open(name, _FLAGS, dir_fd=parent)
        try:
            seen = os.fstat(handle)
            self._check(seen)
            yield handle, seen
        finally:
            os.close(handle)

    def _check(self, seen: os.stat_result) -> None:
        mode, folder = seen.st_mode, stat.S_ISDIR(seen.st_mode)
        if not (folder or stat.S_ISREG(mode)):
            raise _NotKeptError(Skip.LINK if stat.S_ISLNK(mode) else Skip.SPECIAL)
        if seen.st_uid == self._uid:
            return
        # Files of others are kept if the task could read them too: a container leaves files of root, for example.
        needed = stat.S_IROTH | (stat.S_IXOTH if folder else 0)
        readable = self._uid == os.geteuid() or mode & needed == needed
        if not readable or (not folder and seen.st_nlink > 1):
            raise _NotKeptError(Skip.FOREIGN)

    def _add_folder(self, handle: int, path: str) -> None:
        before = None
        for escaped, name in sorted((escape_name(name), name) for name in os.listdir(handle)):
            inner = f"{path}/{escaped}" if path else escaped
            if escaped == before:
                self._skip(inner, Skip.NAME)
            elif len(self._files) >= self._limits.files:
                self._skip(inner, Skip.TOO_MANY)
            else:
                self._add(handle, name, inner)
            before = escaped

    def _add_file(self, handle: int, seen: os.stat_result, path: str) -> None:
        folders = {str(folder) for folder in PurePosixPath(path).parents}
        # Names that differ only in a secret are the same once it is masked.
        if path in self._file_paths or path in self._folder_paths or not folders.isdisjoint(self._file_paths):
            raise _NotKeptError(Skip.NAME)
        start = self._writer.size
        if start + seen.st_size > self._limits.size:
            raise _NotKeptError(Skip.TOO_LARGE)
        entry = len(path.encode()) + path.count('"') + 120
        if self._list_bytes + entry > LONGEST_LIST:
            raise _NotKeptError(Skip.TOO_MANY)
        try:
            digest = self._spool(handle, seen)
        except OSError, _NotKeptError:
            self._writer.truncate(start)
            raise
        self._list_bytes += entry
        self._file_paths.add(path)
        self._folder_paths |= folders
        executable = bool(seen.st_mode & stat.S_IXUSR)
        self._files.append(File(path=path, size=self._writer.size - start, sha256=digest, executable=executable))

    def _spool(self, handle: int, seen: os.stat_result) -> str:
        """Append a file to the spool, and return its SHA-256."""
        moved = self._can_move(seen) and self._writer.take(handle, seen.st_size)
        if not moved:
            self._writer.reserve(seen.st_size)
        self._leaks.begin_file()
        keys = KeyFinder()
        digest = hashlib.sha256()
        left = seen.st_size
        # A process that has survived the task could still make the file longer.
        while data := os.read(handle, min(PIECE, left)):
            if self._leaks.finds_secret(data):
                raise _NotKeptError(Skip.SECRET)
            if keys.finds_keys(data):
                raise _NotKeptError(Skip.KEYS)
            if not moved:
                self._writer.write(data)
            left -= len(data)
            digest.update(data)
        return digest.hexdigest()

    def _can_move(self, seen: os.stat_result) -> bool:
        # A file with a second name, or of another user, could change while it waits for its upload.
        return self._may_move and seen.st_size >= SMALLEST_MOVED and seen.st_nlink == 1 and seen.st_uid == self._uid

    def _skip(self, path: str, reason: Skip) -> None:
        if len(self._skipped) < MAX_SKIPPED:
            shown = self._leaks.masked(path).encode()[:LONGEST_PATH].decode(errors="ignore")
            self._skipped.append(Skipped(path=shown or ".", reason=reason))
        else:
            self._more_skipped += 1
