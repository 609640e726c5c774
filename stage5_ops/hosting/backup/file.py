"""The backup file: a ZIP archive whose comment has the format number and the SHA-256 of all bytes before the digest.

Its members are STORE, MANIFEST, the archive's ROWS and OBJECTS, and the secret keys below KEYS. Readers ignore members
that they don't know; one that must not be ignored needs a new FORMAT.
"""

import errno
import hashlib
import json
import os
import re
import tempfile
import zipfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from pathlib import Path, PurePosixPath
from typing import IO

from pydantic import TypeAdapter

from common.features.upgrades import formats
from stage5_ops.base.files import PARTIAL, sync
from stage5_ops.base.image import mount_advice
from stage5_ops.base.kept_untrusted import Untrusted
from stage5_ops.hosting.backup.errors import BackupError, BadBackup, TargetInUse

FORMAT = 4
"""The newest format: that of a store with a format number. The others are for stores that are not migrated yet."""
PROJECTS_FORMAT = 3
ARCHIVE_FORMAT = 2
PLAIN_FORMAT = 1
ROWS, OBJECTS = "archive/rows.jsonl", "archive/objects.tar"
STORE, MANIFEST, KEYS = "store.jsonl", "manifest.json", "keys/"
DIGEST_LENGTH = 64
BLOCK = 1_048_576
OTHER_COPY = "Nothing was written. Copy the file again, or use another backup"
_COMMENT = re.compile(rb"dts-backup (\d{1,6}) sha256:([0-9a-f]{64})\Z")
_FIRST_NAME_AT = 30
"""Where a ZIP archive has the name of its first member."""

Progress = Callable[[str], object]
"""Takes a line that says how far the work is."""


@dataclass(frozen=True, slots=True)
class ArchiveContents:
    """What a backup contains of the archive."""

    tasks: int
    audit_entries: int
    files: int
    bytes: int
    """The size of the files."""
    missing: list[str]
    """The tasks whose output or files the object store did not have."""
    last_audit_id: str
    directory: str
    """The data directory that the archive was in; '' if it was elsewhere."""


@dataclass(frozen=True, slots=True)
class Manifest:
    """What a backup contains, and where it comes from."""

    created_at: str
    version: str
    """The version of dts that wrote it."""
    namespace: str
    led: bool
    """Whether a scheduler ever led in that system."""
    keys: int
    """The number of Redis keys."""
    tasks: int
    schedules: int
    workflows: int
    archive_id: str = ""
    """The id of the store's archive, if it had one."""
    archive: ArchiveContents | None = None
    """None if there was no archive, or it was left out."""
    untrusted: Untrusted | None = None
    """The DTS_UNTRUSTED that the data directory kept."""
    projects: bool = False
    """Whether the store has had a project."""
    store_format: int = 0
    """The number of the store's format; 0 if it had none."""

    @property
    def format(self) -> int:
        if self.store_format:
            return FORMAT
        if self.projects:
            return PROJECTS_FORMAT
        return ARCHIVE_FORMAT if self.archive_id else PLAIN_FORMAT


@contextmanager
def new_backup(path: Path, *, replace: bool = False) -> Iterator[zipfile.ZipFile]:
    """Yield an empty archive; STORE must be its first member. It gets its name when it is whole and on the disk.

    Only this user can read it. Raises TargetInUse if the file exists, unless `replace`, and BackupError.
    """
    if path.exists() and not path.is_file():
        raise BackupError(f"{path} is a directory or a device. Name a new file, like dts.backup")
    if os.path.lexists(path) and not replace:
        raise _exists(path)
    try:
        handle, name = tempfile.mkstemp(PARTIAL, f".{path.name[:50]}.", path.parent)
        try:
            with os.fdopen(handle, "w+b") as file:
                with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive:
                    archive.comment = _comment(PLAIN_FORMAT)
                    yield archive
                digest = _digest(file, lambda _: None)
                file.write(digest.encode())
                file.flush()
                os.fsync(handle)
            _publish(Path(name), path, replace=replace)
        finally:
            Path(name).unlink(missing_ok=True)
    except OSError as error:
        advice = "Free some space, or choose" if error.errno in (errno.ENOSPC, errno.EDQUOT) else "Choose"
        raise BackupError(
            f"can't write {path}: {error.strerror}. {advice} another path{mount_advice(error)}"
        ) from error


def write_manifest(archive: zipfile.ZipFile, manifest: Manifest) -> None:
    """Add the manifest to a new archive."""
    archive.writestr(MANIFEST, json.dumps(asdict(manifest), indent=2) + "\n")
    archive.comment = _comment(manifest.format)


class BackupFile:
    """A backup whose checksum is right."""

    def __init__(self, archive: zipfile.ZipFile) -> None:
        self._archive = archive
        self.manifest = TypeAdapter(Manifest).validate_python(json.loads(archive.read(MANIFEST)))

    def member(self, name: str) -> IO[bytes]:
        """Open ROWS or OBJECTS."""
        return self._archive.open(name)

    def store(self) -> IO[bytes]:
        """Open the lines with the Redis keys; see stage5_ops.hosting.backup.store.records."""
        return self._archive.open(STORE)

    def secret_keys(self) -> dict[str, bytes]:
        """Return the files with secret keys, by their paths in the data directory. Raises BadBackup."""
        names = [name for name in self._archive.namelist() if name.startswith(KEYS)]
        folders = {str(folder) for name in names for folder in PurePosixPath(name).parents}
        if any(name in folders or {"", ".", ".."} & set(name.split("/")) for name in names):
            raise BadBackup(f"the backup has a wrong file in {KEYS}, so dts did not write it. Use another backup")
        return {name: self._archive.read(name) for name in names}


@contextmanager
def open_backup(path: Path, progress: Progress) -> Iterator[BackupFile]:
    """Check all bytes of a backup, and yield it. Raises BadBackup, and BackupError if it can't be read."""
    if path.exists() and not path.is_file():
        raise BackupError(f"{path} is a directory, a pipe or a device. Name the file that `dts backup` wrote")
    try:
        file = path.open("rb")
    except OSError as error:
        raise BackupError(
            f"can't read {path}: {error.strerror}. Name a file that this user can read{mount_advice(error)}"
        ) from error
    with file:
        _check(path, file, progress)
        try:
            backup = BackupFile(zipfile.ZipFile(file))
        except (zipfile.BadZipFile, ValueError, KeyError, TypeError) as error:
            raise BadBackup(f"{path} has no valid {MANIFEST}. {OTHER_COPY}") from error
        if backup.manifest.store_format > formats.FORMAT:
            raise BadBackup(
                f"{path} has a store of format {backup.manifest.store_format}, and this dts reads up to format "
                f"{formats.FORMAT}. Restore it with dts {backup.manifest.version} or newer"
            )
        yield backup


def _comment(number: int) -> bytes:
    return f"dts-backup {number} sha256:{'0' * DIGEST_LENGTH}".encode()


def _check(path: Path, file: IO[bytes], progress: Progress) -> None:
    start, size = file.read(_FIRST_NAME_AT + len(STORE)), file.seek(0, os.SEEK_END)
    file.seek(max(0, size - 200))
    comment = _COMMENT.search(file.read())
    if comment is None:
        if start.startswith((b"REDIS", b"VALKEY")):
            raise BadBackup(
                f"{path} is a snapshot of Redis, not a file of `dts backup`; see `dts docs backup#hosted-redis`"
            )
        if start.endswith(STORE.encode()) or (size < _FIRST_NAME_AT + len(STORE) and b"PK".startswith(start[:2])):
            raise BadBackup(f"{path} is cut off or damaged: its {size:,} bytes don't end in a checksum. {OTHER_COPY}")
        raise BadBackup(f"{path} is not a backup of dts. Name a file that `dts backup` wrote")
    if _digest(file, progress) != comment[2].decode():
        raise BadBackup(f"{path} is damaged: its checksum is wrong. {OTHER_COPY}")
    if int(comment[1]) > FORMAT:
        raise BadBackup(
            f"{path} has format {int(comment[1])}, and this dts reads up to format {FORMAT}. Upgrade dts to restore it"
        )


def _digest(file: IO[bytes], progress: Progress) -> str:
    """Return the checksum that the file should have, and leave its position where that is stored."""
    size, digest = file.seek(0, os.SEEK_END) - DIGEST_LENGTH, hashlib.sha256()
    file.seek(0)
    for done in range(0, size, BLOCK):
        progress(f"checking the file: {done / size:.0%} …")
        digest.update(file.read(min(BLOCK, size - done)))
    file.seek(size)
    return digest.hexdigest()


def _publish(partial: Path, path: Path, *, replace: bool) -> None:
    if replace:
        partial.replace(path)
    else:
        try:
            # Unlike a rename, this fails if the file was created meanwhile.
            os.link(partial, path)
        except OSError:
            if os.path.lexists(path):
                raise _exists(path) from None
            # Some file systems have no hard links.
            partial.rename(path)
    with suppress(PermissionError):
        sync(path.parent)


def _exists(path: Path) -> TargetInUse:
    return TargetInUse(f"{path} exists already. Choose another name, or replace it with --force")
