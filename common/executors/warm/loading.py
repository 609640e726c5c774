"""Imports the modules of a warm interpreter, and finds out whether its forks can share them.

A call must give the same result whether it is a fork of an import, or imports the module itself.
"""

# ruff: noqa: BLE001, PTH109, PTH112, PTH116, PTH120, PTH123, PTH208, SLF001, TID252

from __future__ import annotations

import _thread
import gc
import importlib
import os
import stat
import sys
import time

from .protocol import SAFE
from .values import brief

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterator
    from typing import Any

VARIABLES: dict[bytes, bytes] = vars(os.environ)["_data"]
"""What os.environ shows. Its own methods would write to many more pages of memory."""
_OF_AN_ATTEMPT = {b"TASK_ID", b"TASK_ATTEMPT", b"TASK_NAME", b"TASK_NEEDS", b"TRACEPARENT", b"DTS_AGENT"}
_OF_AN_ATTEMPT |= {b"TASK_RUN", b"TASK_RUN_URL", b"TASK_AFTER_RUN", b"TASK_AFTER_RUN_URL", b"TASK_PROGRESS"}
_ALL = b"="
"""Stands for all variables. No name contains this character."""
_INSTALLED = ("site-packages", "dist-packages")
_LIBRARY = os.path.dirname(os.__file__) + os.sep


class Imports:
    """The imports of this process, and what they did with the environment. `control` is the agent's socket."""

    def __init__(self, control: int) -> None:
        self._own_files = {0, 1, 2, control}
        self._read: set[bytes] = set()
        self._first = _first_environment()
        self.changes: dict[bytes, bytes | None] = {}
        """The variables that were set since Python started; None for those that were removed."""
        self.unfit = ""
        """Why not even this Python without modules can be shared, for example because of its `sitecustomize`."""

    def load(self, library: list[str], preload: list[str]) -> dict[str, Any]:
        """Import modules of the standard library, then those of DTS_PRELOAD. Returns the report for the agent."""
        began = time.time_ns()
        for module in library:
            _import_error(module)
        self.unfit = self._hazard()
        refused = None if self.unfit else next(filter(None, map(self._preload, preload)), None)
        names = {*self._first, *VARIABLES}
        self.changes = {name: VARIABLES.get(name) for name in names if VARIABLES.get(name) != self._first.get(name)}
        _forget_temporary_directory()
        return {"unfit": self.unfit, "refused": refused, "files": loaded_files(began)}

    def depend_on(self, names: Collection[bytes]) -> bool:
        """Return whether the imports may have read one of these variables."""
        return bool(names) and (_ALL in self._read or not self._read.isdisjoint(names))

    def _preload(self, module: str) -> dict[str, Any] | None:
        """Import a module. Returns why it can't be shared, or None."""
        variables, loaded, numbers = dict(VARIABLES), set(sys.modules), _random_state()
        error = self._import_noting_reads(module)
        if any(_is_compiled(name) for name in sys.modules.keys() - loaded):
            # Nobody can see what compiled code reads, like OMP_NUM_THREADS in NumPy.
            self._read.add(_ALL)
        reason = error or self._hazard()
        if not reason and _random_state() != numbers:
            reason = "it seeds or uses the generator of the module random, so all calls would get the same numbers"
        if not reason and (read := self._read & _OF_AN_ATTEMPT):
            reason = f"it reads {min(read).decode()}, which belongs to one attempt"
        about = {"module": module, "reason": reason, "failed": bool(error), "sets_variables": variables != VARIABLES}
        return about if reason else None

    def _import_noting_reads(self, module: str) -> str:
        kind: Any = type(os.environ)
        get, iterate = kind.__getitem__, kind.__iter__

        def noting_get(environ: Any, name: Any) -> Any:
            self._read.add(os.fsencode(name))
            return get(environ, name)

        def noting_iterate(environ: Any) -> Any:
            self._read.add(_ALL)
            return iterate(environ)

        kind.__getitem__, kind.__iter__ = noting_get, noting_iterate
        try:
            return _import_error(module)
        finally:
            kind.__getitem__, kind.__iter__ = get, iterate

    def _hazard(self) -> str:
        """Return what this process has that forks would lose or share by mistake, or ''."""
        threading = sys.modules.get("threading")
        if _thread._count() or (threading and threading.active_count() > 1):
            return "it starts a thread, which a fork would lose"
        # Garbage may still hold files and generators.
        gc.collect()
        if file := next(_open_files(self._own_files), ""):
            return f"it leaves {file} open, which all calls would share"
        if _has_generator():
            return "it makes or seeds a random generator, so all calls would get the same numbers"
        return ""


def import_in_call(modules: list[str], directory: str) -> dict[str, BaseException]:
    """Import modules of DTS_PRELOAD as a warm interpreter does: in the agent's directory, and without output.

    Returns the errors by module.
    """
    errors: dict[str, BaseException] = {}
    task_directory, output, nowhere = os.getcwd(), os.dup(1), os.open(os.devnull, os.O_WRONLY)
    os.dup2(nowhere, 1)
    os.dup2(nowhere, 2)
    for module in modules:
        try:
            os.chdir(directory or "/")
            importlib.import_module(module)
        except BaseException as error:
            errors[module] = error
    os.dup2(output, 1)
    os.dup2(output, 2)
    os.close(output)
    os.close(nowhere)
    os.chdir(task_directory)
    return errors


def safe_modules_in_use() -> list[str]:
    """Return the modules of SAFE that are loaded, unless a module of the user shadows them."""
    return [name for name in SAFE if name in sys.modules and _is_standard(_file_of(name))]


def reset_state() -> None:
    """In a new fork: renew what modules have set up at their import. The module random does this by itself."""
    if "numpy.random" in sys.modules:
        sys.modules["numpy.random"].seed()
    if "logging" in sys.modules:
        # For `relativeCreated`. From Python 3.13 on, it counts nanoseconds.
        names = vars(sys.modules["logging"])
        names["_startTime"] = time.time_ns() if type(names.get("_startTime")) is int else time.time()


def _import_error(module: str) -> str:
    try:
        importlib.import_module(module)
    except BaseException as error:
        return brief(error)
    return ""


def _first_environment() -> dict[bytes, bytes]:
    """Return the variables with which Python was started. It may have set LC_CTYPE since, and `site` any other."""
    try:
        with open("/proc/self/environ", "rb") as file:
            pairs = [variable.partition(b"=") for variable in file.read().split(b"\0") if variable]
    except OSError:
        return dict(VARIABLES)
    return {name: value for name, _, value in pairs}


def _forget_temporary_directory() -> None:
    """Each task has a temporary directory of its own, unless a module has chosen one."""
    tempfile: Any = sys.modules.get("tempfile")
    if getattr(tempfile, "tempdir", None) in getattr(tempfile, "_candidate_tempdir_list", list)():
        tempfile.tempdir = None


def _open_files(but: set[int]) -> Iterator[str]:
    """Yield a description of each open file. Devices like /dev/null and /dev/urandom can be shared."""
    folder = "/proc/self/fd" if os.path.isdir("/proc/self/fd") else "/dev/fd"
    for number in sorted(set(map(int, os.listdir(folder))) - but):
        try:
            mode = os.fstat(number).st_mode
        except OSError:
            # The descriptor with which the folder was read.
            continue
        if stat.S_ISSOCK(mode):
            yield "a socket"
        elif not stat.S_ISCHR(mode):
            yield f"the file {os.path.realpath(f'{folder}/{number}')}" if stat.S_ISREG(mode) else "a file descriptor"


def _random_state() -> object:
    return getattr(sys.modules.get("random"), "getstate", tuple)()


def _has_generator() -> bool:
    """Return whether there is a generator of `random` or NumPy, other than those that each fork seeds again."""
    random: Any = sys.modules.get("random")
    numpy: Any = sys.modules.get("numpy.random")
    kinds, renewed = [], []
    if hasattr(random, "_inst"):
        kinds.append(random.Random)
        renewed.append(random._inst)
    if hasattr(numpy, "BitGenerator"):
        kinds.append(numpy.BitGenerator)
        usual = numpy.mtrand._rand._bit_generator
        # numpy.random.seed removes it.
        renewed += [usual] if usual._seed_seq is not None else []
    stateless = getattr(random, "SystemRandom", ())
    # Not isinstance: it would make lazy objects, like Django's settings, load themselves.
    found = [candidate for candidate in gc.get_objects() if issubclass(type(candidate), tuple(kinds))] if kinds else []
    return any(not isinstance(generator, stateless) and generator not in renewed for generator in found)


def _file_of(module: str) -> str:
    try:
        # Not getattr, which would load a lazy module.
        return str(object.__getattribute__(sys.modules[module], "__file__") or "")
    except (AttributeError, KeyError):
        return ""


def is_installed(file: str) -> bool:
    """Return whether the file belongs to the standard library or to an installed package."""
    return file.startswith(_LIBRARY) or any(folder in file for folder in _INSTALLED)


def _is_standard(file: str) -> bool:
    return file.startswith(_LIBRARY) and not any(folder in file for folder in _INSTALLED)


def _is_compiled(module: str) -> bool:
    file = _file_of(module)
    return module == "ctypes" or (file.endswith(".so") and not _is_standard(file))


def loaded_files(began: int) -> list[list[Any]]:
    """Return the path, time, size and inode of all loaded files that may change, and of folders with packages."""
    loaded = {_file_of(name) for name in list(sys.modules)}
    own = [file for file in loaded if not is_installed(file)]
    found: list[list[Any]] = []
    for path in own + [path for path in sys.path if path.endswith(_INSTALLED)]:
        try:
            seen = os.stat(path)
        except OSError:
            continue
        # If it changed while it was loaded, nobody knows which version that was.
        sure = not began <= seen.st_mtime_ns <= time.time_ns()
        found.append([path, seen.st_mtime_ns if sure else 0, seen.st_size, seen.st_ino])
    return found
