"""Unpacks a bundle into a directory for one attempt, and deletes that copy."""

# Each attempt uses this for each file, and texts take a fraction of the time of paths.
# ruff: noqa: PTH103, PTH108

import os
import tempfile
import threading
from functools import cache
from pathlib import Path
from queue import SimpleQueue
from typing import IO

from common.executors.directory import remove_directory
from dts_client.bundle_format import Reader
from stage5_ops.agents.bundles.scripts import content_to_write

_NEW_FILE = os.O_WRONLY | os.O_CREAT | os.O_EXCL
_removing = threading.Lock()
"""It is held until the copy in `_to_remove` is deleted."""
_to_remove: SimpleQueue[str] = SimpleQueue()


def unpack(bundle_id: str, packed: IO[bytes], work_dir: Path) -> str:
    """Return a new private directory with all files, verified. Raises InvalidBundle or OSError, and leaves nothing."""
    reader, folders = Reader(bundle_id, packed), {b""}
    work_dir.mkdir(0o700, parents=True, exist_ok=True)
    copy = tempfile.mkdtemp(prefix="files.", dir=work_dir)
    root = os.fsencode(f"{copy}/")
    try:
        for entry, content in reader.files():
            # Names are UTF-8, whatever the agent's locale is.
            path = entry.path.encode()
            if (folder := path.rpartition(b"/")[0]) not in folders:
                os.makedirs(root + folder, exist_ok=True)
                folders.add(folder)
            file = os.open(root + path, _NEW_FILE, 0o777 if entry.executable else 0o666)
            try:
                for chunk in content_to_write(entry, content):
                    _write(file, chunk)
            finally:
                os.close(file)
    except BaseException:
        remove(copy)
        raise
    return copy


def prefer_own_packages(copy: str) -> None:
    """Add `__init__.py` to a folder of modules named `common`, which is also the name of a package of dts.

    Python takes a folder without that file only if no package of its name is installed, whatever the search order is.
    """
    package = Path(copy, "common")
    if package.is_dir() and any(package.rglob("*.py")) and not package.with_suffix(".py").exists():
        (package / "__init__.py").touch()


def remove(path: str | Path) -> None:
    """Delete a file, link or directory: a task may have replaced one by another. Errors are logged, not raised."""
    try:
        os.unlink(path)
    except OSError:
        remove_directory(path)


def remove_soon(copy: str) -> None:
    """Delete a copy in the background. Blocks if another one is being deleted, so that copies can't pile up."""
    if not _removing.acquire(blocking=False):
        remove(copy)
        return
    try:
        _start_remover()
    except RuntimeError:
        _removing.release()
        remove(copy)
    else:
        _to_remove.put(copy)


@cache
def _start_remover() -> None:
    """Start one thread for all copies: a new one costs more than deleting a small copy. Raises RuntimeError."""
    # If the agent ends first, the copy is deleted with the boot's directory.
    threading.Thread(target=_remove_queued, name="remove-files", daemon=True).start()


def _remove_queued() -> None:
    while True:
        remove(_to_remove.get())
        _removing.release()


def _write(file: int, data: bytes) -> None:
    while data:
        data = data[os.write(file, data) :]
