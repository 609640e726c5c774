"""Keeps recent selections of files, because an application sends the same ones with each task."""

import os
import time
from dataclasses import dataclass, replace
from pathlib import Path

from dts_client.bundle_files import Selected, root_of, select

SELECTIONS, LARGEST = 8, 8 << 20
SETTLED = 2.0
"""Seconds. The times of files are coarse, so a file that has just changed could change again unnoticed."""
_RULES_OF_GIT = (".gitignore", ".git/info/exclude", ".git/index")
_Stamp = tuple[float, float, int, int]


@dataclass(frozen=True)
class _Cached:
    files: Selected
    stamps: dict[str, _Stamp | None]

    def is_current(self) -> bool:
        try:
            same_names = all(set(os.listdir(folder)) == names for folder, names in self.files.listings.items())  # noqa: PTH208
        except OSError:
            return False
        return same_names and all(_stamp(path) == stamp for path, stamp in self.stamps.items())


_cache: dict[tuple[Path, str], _Cached] = {}


def select_and_pack(selection: object) -> Selected:
    """Like `select`, but unchanged files are not read again. Thread-safe. Raises InvalidBundle."""
    key = root_of(selection), repr(selection)
    if (cached := _cache.get(key)) and cached.is_current():
        return cached.files
    settled = time.time() - SETTLED
    files = select(selection)
    files = replace(files, packed=files.pack())
    stamps = {str(path): _stamp(str(path)) for path in _watched(files)}
    present = all(stamps[str(files.root / entry.path)] for entry in files.entries)
    if present and len(files.packed) <= LARGEST and all(stamp[0] < settled for stamp in stamps.values() if stamp):
        if len(_cache) >= SELECTIONS:
            _cache.clear()
        _cache[key] = _Cached(files, stamps)
    return files


def _watched(files: Selected) -> list[Path]:
    folders = {above for folder in (files.root, *files.listings) for above in (folder, *folder.parents)}
    rules = [folder / name for folder in folders for name in _RULES_OF_GIT]
    return rules + [files.root / entry.path for entry in files.entries]


def _stamp(path: str) -> _Stamp | None:
    try:
        status = os.stat(path)  # noqa: PTH116 - Path takes twice as long
    except OSError:
        return None
    return status.st_ctime, status.st_mtime, status.st_ino, status.st_size
