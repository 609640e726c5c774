"""Reads a folder that running processes change. `Path.rglob` raises an error if a directory disappears meanwhile."""

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path


def paths_in(folder: Path) -> list[Path]:
    """Return the regular files below a folder."""
    paths = (Path(parent, name) for parent, _, names in os.walk(folder) for name in names)
    return [path for path in paths if path.is_file()]


def contents_of(folder: Path) -> Iterator[tuple[Path, bytes]]:
    """Yield the files below a folder that still exist when they are read."""
    for path in paths_in(folder):
        with suppress(FileNotFoundError):
            yield path, path.read_bytes()


def files_with(text: str, folder: Path) -> list[Path]:
    """Return the files below a folder that contain a text."""
    return [path for path, content in contents_of(folder) if text.encode() in content]
