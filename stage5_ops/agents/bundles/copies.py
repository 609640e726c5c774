"""Internal. Unpacks a bundle into a directory for one attempt, and deletes that copy."""

# Each attempt uses this for each file, and texts take a fraction of the time of paths.
# ruff: noqa: PTH103, PTH108

import os
import tempfile
from pathlib import Path
from typing import IO

from common.executors.directory import remove_directory
from dts_client.bundle_format import Reader

_NEW_FILE = os.O_WRONLY | os.O_CREAT | os.O_EXCL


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
                for chunk in content:
                    _write(file, chunk)
            finally:
                os.close(file)
    except BaseException:
        remove(copy)
        raise
    return copy


def remove(path: str | Path) -> None:
    """Delete a file, link or directory: a task may have replaced one by another. Errors are logged, not raised."""
    try:
        os.unlink(path)
    except OSError:
        remove_directory(path)


def _write(file: int, data: bytes) -> None:
    while data:
        data = data[os.write(file, data) :]
