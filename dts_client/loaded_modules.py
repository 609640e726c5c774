"""Records which version of each source file this process has imported."""

import hashlib
import os
import sys
import time
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import cache
from importlib.machinery import PathFinder
from pathlib import Path
from types import ModuleType
from typing import Any, NamedTuple

from dts_client.import_times import IMPORTS

_IMPORTED = time.time()


class Source(NamedTuple):
    """The file of a module, as it was at the import."""

    file: str
    real_path: str
    sha256: str
    """Empty if the file may have changed before it was recorded."""


class LoadedModules:
    """An entry of `sys.meta_path` that finds nothing, but sees later imports and reloads. Thread-safe."""

    def __init__(self) -> None:
        self._names = {"__main__"}
        self._sources: dict[str, Source] = {}

    def watch(self, paths: Iterable[str]) -> None:
        """Record the modules that may come from these files, now and at later imports."""
        self._names.update([Path(path.removesuffix("/__init__.py")).stem for path in paths if path.endswith(".py")])
        if self not in sys.meta_path:
            sys.meta_path.insert(0, self)
        for name in sys.modules.copy():
            if name.rpartition(".")[2] in self._names and (file := _file_of(name)) and not self._is_recorded(name):
                source = _read(file)
                self._sources[name] = source._replace(sha256="") if _is_outdated(name, file) else source

    def sources(self) -> list[Source]:
        """Return the files of the recorded modules that are loaded now."""
        return [source for name, source in self._sources.copy().items() if self._is_recorded(name)]

    def find_spec(self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None) -> None:
        if name.rpartition(".")[2] in self._names:
            self._sources.pop(name, None)
            if (spec := PathFinder.find_spec(name, path)) and spec.origin:
                self._sources[name] = _read(spec.origin)

    def _is_recorded(self, name: str) -> bool:
        return (source := self._sources.get(name)) is not None and source.file == _file_of(name)


def hash_of(file: str | Path) -> str:
    """Return the SHA-256 of a file, or '' if it can't be read."""
    with suppress(OSError):
        return hashlib.sha256(Path(file).read_bytes()).hexdigest()
    return ""


def _read(file: str) -> Source:
    return Source(file, os.path.realpath(file), hash_of(file))


def _file_of(name: str) -> str:
    file = _attributes(sys.modules.get(name)).get("__file__")
    return file if isinstance(file, str) and file.endswith(".py") else ""


def _attributes(value: object) -> dict[str, Any]:
    """Unlike `vars`, this does not load a lazy module."""
    with suppress(AttributeError):
        return object.__getattribute__(value, "__dict__")  # type: ignore[no-any-return]
    return {}


def _is_outdated(name: str, file: str) -> bool:
    """Return whether a file may have been written after the import of its module."""
    with suppress(OSError):
        status = Path(file).stat()
        return status.st_size > 0 and status.st_ctime > (IMPORTS.times.get(name) or _process_start())
    return True


@cache
def _process_start() -> float:
    """Return when this program started, before any fork. Without /proc, it is when this module was imported."""
    start, process, stack = _IMPORTED, "self", ""
    with suppress(OSError):
        booted = time.time() - float(Path("/proc/uptime").read_text().split()[0])
        while True:
            fields = Path(f"/proc/{process}/stat").read_bytes().rpartition(b")")[2].decode().split()
            # A fork has the stack address of its parent.
            if stack and (fields[25] != stack or stack == "0"):
                break
            start, process, stack = booted + int(fields[19]) / os.sysconf("SC_CLK_TCK"), fields[1], fields[25]
    # /proc rounds down to hundredths of a second.
    return start + 0.01
