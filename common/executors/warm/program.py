"""The program of a warm interpreter. It loads modules, then forks a process for each call or script.

An agent runs `python start.py CONTROL DIRECTORY LIBRARY PRELOAD...`. DIRECTORY is searched first for modules, unless it
is empty. LIBRARY lists modules of the standard library, with commas; PRELOAD are those of DTS_PRELOAD. CONTROL is a
socket. The first line on it reports whether the modules can be shared. Then the agent makes one request at a time:

    SIZE    with three files: the output, the request of SIZE bytes, and the reading end of a pipe. Forks a process, and
            answers its pid, or the negative number of an error. The new process waits for a byte from the pipe, so that
            it runs nothing before it is in its control group
    PID     without files: answers the exit code of this process, `runs` or `unknown`

This process has one thread, because a fork copies only one. It runs nothing for a task. If a fork could give a call
another result than a new Python, the fork starts a new one: `python start.py once DIRECTORY REQUEST`.

Both processes share each page of memory until one of them writes to it, and Python writes to all objects that it uses.
So most of the time of an empty call goes into copying pages. That is why this process leaves all work to the new one,
which needs the same pages, and imports little: each megabyte takes about 0.1 ms of each call, and modules like random
run code in each new process. What only a failure needs is imported then.
"""

# ruff: noqa: TID252

from __future__ import annotations

import _socket
import gc
import marshal
import os
import sys
import time

from .call_logging import info_logging
from .loading import VARIABLES, Imports, import_in_call, reset_state
from .protocol import ROOM
from .running import run_call, run_script
from .values import to_json

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from typing import Any, NoReturn

_ONCE = "once"
_PYTHONPATH = [os.path.abspath(path) for path in VARIABLES.get(b"PYTHONPATH", b"").split(b":") if path]
"""That of the agent."""
_ONLY_FOR_THREADS = ("threading", "logging", "concurrent.futures.thread")
"""Modules whose handlers of a fork only clean up after other threads. They take a fifth of the time of a call."""
_register_at_fork = os.register_at_fork
_forking: list[tuple[int, int]] = []
"""While this process forks for a task: the file with its request, and its size."""
_request: dict[str, Any] = {}
"""In a new process: its request."""


def serve(control: _socket.socket, directory: str, library: list[str], preload: list[str]) -> NoReturn:
    """Load modules, report it, and fork processes until the agent closes the socket."""
    imports = Imports(control.fileno())
    # First, so that the handlers of modules see the task's environment.
    os.register_at_fork(after_in_child=lambda: _take_request(imports))
    os.register_at_fork = _register_unless_alone
    control.sendall(to_json(imports.load(library, preload), ascii_only=True).encode() + b"\n")
    os.register_at_fork = _register_at_fork
    gc.collect()
    # Objects that are never moved or marked stay in memory that all processes share.
    gc.freeze()
    os.environ.pop(ROOM, None)
    room = find_room()
    # Three descriptors.
    space = _socket.CMSG_SPACE(3 * 4)
    while True:
        request, received, _, _ = control.recvmsg(100, space, _socket.MSG_CMSG_CLOEXEC)
        if received:
            output, call, begin = memoryview(received[0][2]).cast("i")
            pid = _fork(call, int(request))
            if pid == 0:
                os.close(control.detach())
                _enter(output, begin, room)
                _run(call, imports, directory)
            control.send(b"%d\n" % pid)
            os.close(output)
            os.close(call)
            os.close(begin)
        elif request:
            control.send(_reap(int(request)))
        else:
            os._exit(0)


def _register_unless_alone(**handlers: Any) -> None:
    """Do what os.register_at_fork does. Handlers for threads skip the forks of this process, which has no others."""
    if sys._getframe(1).f_globals.get("__name__") in _ONLY_FOR_THREADS:
        handlers = {when: _skipping(handler) for when, handler in handlers.items()}
    _register_at_fork(**handlers)


def _skipping(handler: Callable[[], object]) -> Callable[[], object]:
    return lambda: _forking or handler()


def _take_request(imports: Imports) -> None:
    """In a process that was just forked for a task: read its request, and take its arguments and environment."""
    if not _forking:
        return
    _read_request(*_forking[0])
    env = _request["env"]
    removed = {name: None for name in VARIABLES if name not in env}
    set_variables({**removed, **env, **imports.changes, **_request["own"]})


def _read_request(call: int, size: int) -> None:
    _request.update(marshal.loads(os.pread(call, size, 0)))  # noqa: S302
    sys.argv = _request["argv"]


def set_variables(variables: Mapping[bytes, bytes | None]) -> None:
    """Change the environment. None removes a variable."""
    zone = VARIABLES.get(b"TZ"), VARIABLES.get(b"TZDIR")
    for name, value in variables.items():
        if VARIABLES.get(name) == value:
            continue
        if value is None:
            os.unsetenv(name)
            del VARIABLES[name]
        else:
            os.putenv(name, value)
            VARIABLES[name] = value
    if (VARIABLES.get(b"TZ"), VARIABLES.get(b"TZDIR")) != zone:
        time.tzset()


def _fork(call: int, size: int) -> int:
    """Fork for the request in the file `call`. Returns what os.fork does, or the negative number of an error."""
    _forking.append((call, size))
    try:
        return os.fork() if sys.version_info < (3, 12) else _fork_quietly()
    except OSError as error:
        return -(error.errno or 1)
    finally:
        _forking.clear()


def _fork_quietly() -> int:
    # Python warns of threads. Its own were ruled out, and those of libraries like OpenBLAS survive a fork.
    import warnings

    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        return os.fork()


def _reap(pid: int) -> bytes:
    try:
        found, status = os.waitpid(pid, os.WNOHANG)
    except ChildProcessError:
        return b"unknown\n"
    return b"%d\n" % os.waitstatus_to_exitcode(status) if found else b"runs\n"


def _enter(output: int, begin: int, room: tuple[int, int]) -> None:
    """In a new process: wait until it may begin, enter the task's directory, and show its mark."""
    os.setsid()
    os.dup2(output, 1)
    os.dup2(output, 2)
    os.close(output)
    if not os.read(begin, 1):
        # The agent has died.
        os._exit(1)
    os.close(begin)
    os.chdir(_request["cwd"])
    _show_mark(_request["mark"], room)
    reset_state()


def _run(call: int, imports: Imports, directory: str) -> NoReturn:
    """Run the call or the script. The file `call` had the request, and gets the outcome of a call."""
    if "function" not in _request:
        # A script has only its standard streams.
        os.close(call)
        sys.path[:0] = _request["roots"]
        # A script finds this path in `__file__`.
        run_script(os.path.join(os.path.realpath(_request["cwd"]), sys.argv[0]))
    if _request["new_python"] or imports.unfit or imports.depend_on(_request["own"]):
        _start_new_python(call, directory)
    _call(call, directory)


def _start_new_python(call: int, directory: str) -> NoReturn:
    """Replace this process with a Python that starts in the task's environment."""
    env = _request["env"]
    path = b":".join(filter(None, [env.get(b"PYTHONPATH"), *_PYTHONPATH]))
    start = os.path.join(os.path.dirname(__file__), "start.py")
    os.set_inheritable(call, True)
    argv = [sys.executable, "-u", "-X", "utf8", start, _ONCE, directory, str(call)]
    os.execve(sys.executable, argv, {**env, b"PYTHONPATH": path})  # noqa: S606


def _call_in_new_python(call: int, directory: str) -> NoReturn:
    os.set_inheritable(call, False)
    _read_request(call, os.fstat(call).st_size)
    set_variables({b"PYTHONPATH": _request["env"].get(b"PYTHONPATH"), **_request["own"]})
    _call(call, directory)


def _call(call: int, directory: str) -> NoReturn:
    """Import the modules of DTS_PRELOAD that this process lacks, then call the function."""
    sys.path[:0] = _request["roots"]
    failed = {}
    if missing := [module for module in _request["preload"] if module not in sys.modules]:
        failed = import_in_call(missing, directory)
        set_variables(_request["own"])
    run_call(_request, call, failed)


def find_room() -> tuple[int, int]:
    """Clear the variable ROOM in memory. Returns where it was, and its length; (0, 0) if that is unknown."""
    try:
        with open("/proc/self/stat", "rb") as stat:
            fields = stat.read().rpartition(b")")[2].split()
        start, end = int(fields[47]), int(fields[48])
        with open("/proc/self/mem", "r+b", buffering=0) as memory:
            variables = os.pread(memory.fileno(), end - start, start)
            at = variables.index(f"{ROOM}=".encode())
            length = variables.index(b"\0", at) - at
            os.pwrite(memory.fileno(), bytes(length), start + at)
        return start + at, length
    except (OSError, ValueError, IndexError):
        return 0, 0


def _show_mark(mark: bytes, room: tuple[int, int]) -> None:
    """Write the mark to where /proc shows the first environment. There the agent looks for processes of a task."""
    address, length = room
    if len(mark) <= length:
        memory = os.open("/proc/self/mem", os.O_RDWR)
        os.pwrite(memory, mark, address)
        os.close(memory)


def main() -> NoReturn:
    """Run the program. start.py calls this."""
    control, directory, *more = sys.argv[1:]
    info_logging.install()
    if directory:
        sys.path.insert(0, directory)
    if control == _ONCE:
        _call_in_new_python(int(more[0]), directory)
    serve(_socket.socket(fileno=int(control)), directory, list(filter(None, more[0].split(","))), more[1:])
