# ruff: noqa: INP001
"""The function of the job largest-files. Copy this file to /opt/dts-jobs on the agent's machine."""

import heapq
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path


def largest_files(folder: str, top: int) -> dict[str, int]:
    """Return the sizes in bytes of the `top` largest files below `folder`, by their paths."""
    if not Path(folder).is_dir():
        raise NotADirectoryError(folder)
    return {path: size for size, path in heapq.nlargest(top, _sizes(Path(folder)))}


def _sizes(folder: Path) -> Iterator[tuple[int, str]]:
    for path in folder.rglob("*"):
        # Logs are rotated while this runs, and some folders are private.
        with suppress(FileNotFoundError, PermissionError):
            if path.is_file():
                yield path.lstat().st_size, str(path)
