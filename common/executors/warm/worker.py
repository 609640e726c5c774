"""The program of a worker, which runs one call after another for tasks with `reuse`.

An agent runs `python start.py worker CONTROL`. CONTROL is a socket, on which the agent sends messages: four bytes with
the length, then a value in the format of `marshal`. The first has the settings, and each other one a call. The worker
answers a call with one line, after all its output. The line has five fields, with tabs between them:

    the state of the worker, one of the four below
    why that is not READY
    1 if the worker's directory must be emptied
    the report of the call as JSON; empty if the function returned a value
    that value as JSON

When the agent closes its side of the socket, the worker ends with the exit code of its last call.
"""

# ruff: noqa: TID252

from __future__ import annotations

import marshal
import os
import signal
import sys
import time

from .call_logging import flush_records, info_logging
from .ending import end_call
from .loading import import_in_call
from .program import set_variables
from .protocol import NOT_REPORTED
from .running import find_function, outcome_of
from .values import to_json
from .worker_checks import (
    LoadedCode,
    MemoryGrowth,
    PrivateDirectory,
    has_children,
    has_files,
    has_neighbours,
    other_threads,
)
from .worker_loop import SharedLoop
from .worker_state import Descriptors, ProcessSettings, Variables

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import IO, Any, NoReturn

READY = "ready"
"""It waits for the next call."""
SPENT = "spent"
"""The call has ended, but the worker must be replaced."""
ENDING = "ending"
"""The function has left something running, or files in the /tmp of its sandbox. So the call ends with the worker."""
OUTDATED = "outdated"
"""The call has not begun, and needs a new worker."""


class Worker:
    """Runs calls, and checks after each whether the next one can safely follow."""

    def __init__(self, control: int, settings: dict[str, Any]) -> None:
        self._settings, self._pid = settings, os.getpid()
        self._descriptors = Descriptors(control)
        self._variables = Variables(settings["env"])
        self._code = LoadedCode(settings["roots"])
        self._temporary: list[str] = settings["temporary"]
        """In a sandbox: its folders like /tmp, which are in memory and vanish with it. Outside there are none."""
        self._memory = MemoryGrowth(settings["growth"], settings["memory"], self._temporary)
        self._private = PrivateDirectory(settings["private"])
        self._loop = SharedLoop()
        self._functions: set[str] = set()
        self._failed: dict[str, BaseException] | None = None
        self._exit_code = 0
        self._note_imports()

    def serve(self, request: tuple[Any, ...]) -> None:
        """Run a call, and answer."""
        name, args, kwargs, encoded, retry_on, variables, mark = request
        began = time.time_ns()
        if why := self._code.changed() or self._enter():
            self._answer(OUTDATED, why)
            return
        first = name not in self._functions
        sys.argv = [name]
        self._variables.begin(variables)
        self._descriptors.begin(mark)
        call = {"function": name, "args": args, "kwargs": kwargs, "retry_on": retry_on, "most": self._settings["most"]}
        call["encoded"], call["grace"] = encoded, self._settings.get("grace", 0.0)
        self._exit_code, outcome = outcome_of(call, self._load if first else self._find, self._loop.run)
        self._end_if_unusable(outcome)
        left = self._left_running()
        if not left and flush_records():
            self._threads = other_threads()
        flushed = self._descriptors.flush()
        returned = outcome.pop("returned", "")
        about = outcome if returned else {**outcome, "code": self._exit_code}
        report = to_json(about) if about else ""
        if why := left or self._left_files() or ("" if returned or outcome else "the function called sys.exit"):
            self._answer(ENDING, why, report=report, returned=returned)
            end_call(self._exit_code)
        self._descriptors.end()
        self._code.note(began)
        why = "the function could not be called" if "reason" in outcome else self._reset(first=first, flushed=flushed)
        dirty = "" if self._private.untouched() else "1"
        self._answer(SPENT if why else READY, why, dirty, report, returned)

    def end(self) -> NoReturn:
        """End as the process of a call does."""
        self._descriptors.begin(b"")
        end_call(self._exit_code)

    def _enter(self) -> str:
        try:
            os.chdir(self._settings["cwd"])
        except OSError as error:
            return f"it can't enter its directory: {error.strerror}"
        return ""

    def _find(self, name: str) -> Any:
        self._loop.restore()
        return find_function(name, self._failed or {})

    def _load(self, name: str) -> Any:
        """Find a function for the first time. What its imports set up stays for later calls."""
        if self._failed is None:
            preload = self._settings["preload"]
            self._failed = import_in_call(preload, self._settings["directory"]) if preload else {}
            set_variables(self._settings["own"])
        function = self._find(name)
        self._variables.keep()
        self._functions.add(name)
        self._note_imports()
        return function

    def _note_imports(self) -> None:
        self._threads, self._streams, self._modules = other_threads(), (sys.stdout, sys.stderr), len(sys.modules)
        self._process = ProcessSettings()

    def _end_if_unusable(self, outcome: dict[str, Any]) -> None:
        if os.getpid() != self._pid:
            # The function has forked, and returned in both processes.
            end_call(self._exit_code)
        if not self._descriptors.intact():
            # Their numbers may now be those of other files.
            lost = outcome.get("done") or outcome.get("returned", "null") != "null"
            end_call(NOT_REPORTED if lost else self._exit_code)

    def _left_running(self) -> str:
        if has_children() or (self._temporary and has_neighbours()):
            return "the call left a process running"
        return "" if other_threads() <= self._threads else "the call left a thread running"

    def _left_files(self) -> str:
        """The sandbox reports such files when it ends. So it must end with the call that has left them."""
        return next((f"the call left files in {folder}" for folder in self._temporary if has_files(folder)), "")

    def _reset(self, *, first: bool, flushed: bool) -> str:
        """Undo what the call has changed. Returns why the worker must be replaced instead, or ''."""
        signal.setitimer(signal.ITIMER_REAL, 0)
        modules, self._modules = self._modules, len(sys.modules)
        if name := self._variables.read_by_import():
            return f"an import read {name}, which belongs to one call. Read it inside the function"
        if self._variables.restore() | self._process.restore() and self._modules != modules:
            # Such a module would not set them again.
            return "the call both imported modules and changed variables, signal handlers or the umask"
        if self._loop.cancelled_tasks:
            return "the call left an asyncio task running"
        if not self._descriptors.has_input():
            return "the call replaced or closed its standard input"
        if (sys.stdout, sys.stderr) != self._streams or not flushed:
            return "the call replaced or closed sys.stdout or sys.stderr"
        return "its memory has grown too much" if self._memory.too_much(expected=first) else ""

    def _answer(self, state: str, why: str, dirty: str = "", report: str = "", returned: str = "") -> None:
        line = f"{state}\t{why}\t{dirty}\t{report}\t{returned}\n".encode(errors="replace")
        while line:
            line = line[os.write(self._descriptors.control, line) :]


def _message(control: IO[bytes]) -> Any:
    """Read the next message. Returns None if there is no more."""
    size = int.from_bytes(control.read(4), "little")
    data = control.read(size)
    return marshal.loads(data) if 0 < size == len(data) else None  # noqa: S302


def main() -> NoReturn:
    """Run the program. start.py calls this."""
    number = int(sys.argv[2])
    os.set_inheritable(number, False)
    control = open(number, "rb", closefd=False)  # noqa: SIM115
    settings = _message(control) or os._exit(0)
    info_logging.install()
    worker = Worker(number, settings)
    if settings["directory"]:
        sys.path.insert(0, settings["directory"])
    sys.path[:0] = settings["roots"]
    while request := _message(control):
        worker.serve(request)
    worker.end()
