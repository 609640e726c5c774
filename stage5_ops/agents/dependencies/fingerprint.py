"""Detects changes of a finished environment. Modes stop neither root nor a task of the agent's own user. Internal."""

import hashlib
import os
from collections.abc import Iterator
from pathlib import Path


def fingerprint(venv: Path) -> bytes:
    """Return a value that changes when a file is added, removed or written. Reads no contents. Raises OSError."""
    return hashlib.sha256(b"\0".join(sorted(_files(os.fsencode(venv))))).digest()


def _files(root: bytes) -> Iterator[bytes]:
    folders = [root]
    while folders:
        with os.scandir(folders.pop()) as entries:
            for entry in entries:
                if not entry.is_dir(follow_symlinks=False):
                    # Unlike the time of modification, programs can't set this one.
                    seen = entry.stat(follow_symlinks=False)
                    yield b"%d %d %b" % (seen.st_ctime_ns, seen.st_size, entry.path)
                # As root, `python -O`, pytest and numba write there in ordinary runs.
                elif entry.name != b"__pycache__":
                    folders.append(entry.path)
