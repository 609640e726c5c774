"""The program of a warm interpreter. It loads modules, then forks a process for each call or script.

An agent runs `python start.py CONTROL MODULE...`, perhaps with a Python that has no dts: it needs only the standard
library of CPython 3.9. CONTROL is a socket. The first line on it reports which modules were loaded. Then
the agent makes one request at a time:

    SIZE    with three files: the output, the request of SIZE bytes, and the reading end of a pipe. Forks a process, and
            answers its pid, or the negative number of an error. The new process waits for a byte from the pipe, so that
            it runs nothing before it is in its control group
    PID     without files: answers the exit code of this process, `runs` or `unknown`

This process has one thread, because a fork copies only one. It runs nothing for a task: a module is loaded here only
after a task has loaded it in its own process.

Both processes share each page of memory until one of them writes to it, and Python writes to all objects that it uses.
So most of the time of an empty call goes into copying pages. That is why this process leaves all work to the new one,
which needs the same pages, and imports little: each megabyte takes about 0.1 ms of each call, and modules like random
run code in each new process. What only a failure needs is imported then.
"""

from __future__ import annotations

import _socket
import atexit
import builtins
import gc
import importlib
import io
import marshal
import os
import sys
import time
import types
from _json import encode_basestring, encode_basestring_ascii, make_encoder
from importlib.machinery import SourceFileLoader

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any, NoReturn

ROOM = "DTS_ROOM"
"""A long variable in this process' first environment. In a call's process, the task's mark replaces it."""
LATE = ("asyncio", "json")
"""Modules that functions often import only when they run. Loading them takes longer than a call."""
_LOCALE = os.environ.get("LC_CTYPE")
"""Python sets this variable when it starts in the locale C."""
_INSTALLED = ("site-packages", "dist-packages")
_HIDDEN = {__file__, importlib.__file__, "<frozen importlib._bootstrap>", "<frozen importlib._bootstrap_external>"}
"""Files that are left out at the beginning of tracebacks."""
_ONLY_FOR_THREADS = ("threading", "logging", "concurrent.futures.thread")
"""Modules whose handlers of a fork only clean up after other threads. They take a fifth of the time of a call."""
_register_at_fork = os.register_at_fork
_forking: list[tuple[int, int]] = []
"""While this process forks for a task: the file with its request, and its size."""
_request: dict[str, Any] = {}
"""In a new process: its request."""
_VARIABLES: dict[bytes, bytes] = vars(os.environ)["_data"]
"""What os.environ shows. Its own methods would write to many more pages of memory."""


def serve(control: _socket.socket, modules: list[str]) -> NoReturn:
    """Load modules, report it, and fork processes until the agent closes the socket."""
    # First, so that the handlers of modules see the task's environment.
    os.register_at_fork(after_in_child=_take_request)
    os.register_at_fork = _register_unless_alone
    control.sendall(_json(_load(modules), encode_basestring_ascii).encode() + b"\n")
    os.register_at_fork = _register_at_fork
    gc.collect()
    # Objects that are never moved or marked stay in memory that all processes share.
    gc.freeze()
    os.environ.pop(ROOM, None)
    room = _room()
    if "tempfile" in sys.modules:
        # A module may have asked for it. Each task has a directory of its own.
        vars(sys.modules["tempfile"])["tempdir"] = None
    # Three descriptors.
    space = _socket.CMSG_SPACE(3 * 4)
    while True:
        request, received, _, _ = control.recvmsg(100, space, _socket.MSG_CMSG_CLOEXEC)
        if received:
            output, call, begin = memoryview(received[0][2]).cast("i")
            pid = _fork(call, int(request))
            if pid == 0:
                os.close(control.detach())
                _run(_request, output, call, begin, room)
            control.send(b"%d\n" % pid)
            os.close(output)
            os.close(call)
            os.close(begin)
        elif request:
            control.send(_reap(int(request)))
        else:
            os._exit(0)


def _load(modules: list[str]) -> dict[str, Any]:
    began = time.time_ns()
    failed: dict[str, str] = {}
    threads = ""
    for module in modules:
        try:
            importlib.import_module(module)
        except BaseException as error:
            failed[module] = _brief(error)
        if _threads() > 1:
            threads = module
            break
    return {"failed": failed, "threads": threads, "files": _files(began)}


def _files(began: int) -> list[list[Any]]:
    """Return the path, time, size and inode of all loaded files that may change, and of folders with packages."""
    library = os.path.dirname(os.__file__) + os.sep
    loaded = {str(getattr(module, "__file__", None) or "") for module in list(sys.modules.values())}
    own = [file for file in loaded if not file.startswith(library) and not any(one in file for one in _INSTALLED)]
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


def _register_unless_alone(**handlers: Any) -> None:
    """Do what os.register_at_fork does. Handlers for threads skip the forks of this process, which has no others."""
    if sys._getframe(1).f_globals.get("__name__") in _ONLY_FOR_THREADS:
        handlers = {when: _skipping(handler) for when, handler in handlers.items()}
    _register_at_fork(**handlers)


def _skipping(handler: Callable[[], object]) -> Callable[[], object]:
    return lambda: _forking or handler()


def _take_request() -> None:
    """In a process that was just forked for a task: read its request, and take its arguments and environment."""
    if not _forking:
        return
    call, size = _forking[0]
    _request.update(marshal.loads(os.pread(call, size, 0)))  # noqa: S302
    sys.argv = _request["argv"]
    env, zone = _request["env"], _VARIABLES.get(b"TZ")
    for name in [name for name in _VARIABLES if name not in env]:
        os.unsetenv(name)
        del _VARIABLES[name]
    for name, value in env.items():
        if _VARIABLES.get(name) != value:
            os.putenv(name, value)
            _VARIABLES[name] = value
    if env.get(b"TZ") != zone:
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


def _run(request: dict[str, Any], output: int, call: int, begin: int, room: tuple[int, int]) -> NoReturn:
    """Run a call or a script in the process that was forked for it.

    The file `call` had the request, and gets the outcome of a call.
    """
    os.setsid()
    os.dup2(output, 1)
    os.dup2(output, 2)
    os.close(output)
    if not os.read(begin, 1):
        # The agent has died.
        os._exit(1)
    os.close(begin)
    _enter(request, room)
    if "function" not in request:
        # A script has only its standard streams.
        os.close(call)
        # A script finds this path in `__file__`.
        _run_script(os.path.join(os.path.realpath(request["cwd"]), sys.argv[0]))
    loaded = len(sys.modules)
    code, outcome = _outcome(request)
    if len(sys.modules) > loaded:
        outcome["late"] = [name for name in LATE if name in sys.modules]
    returned = outcome.pop("returned", "")
    about = _json({**outcome, "code": code}) if outcome else f'{{"code":{code}}}'
    report = f"{about}\n{returned}".encode(errors="replace")
    os.ftruncate(call, os.pwrite(call, report, 0))
    _end(code)


def _enter(request: dict[str, Any], room: tuple[int, int]) -> None:
    """Enter the task's directory, and show its mark."""
    os.chdir(request["cwd"])
    _show_mark(request["mark"], room)
    if "numpy.random" in sys.modules:
        # The module random does this by itself.
        sys.modules["numpy.random"].seed()


def _outcome(request: dict[str, Any]) -> tuple[int, dict[str, Any]]:
    """Call the function. Returns the exit code, and what to report to the agent."""
    name = request["function"]
    report: dict[str, Any] = {} if name.partition(":")[0] in sys.modules else {"cold": True}
    try:
        function = _function(name)
        try:
            value = function(*request["args"], **request["kwargs"])
        except TypeError as error:
            if error.__traceback__ and error.__traceback__.tb_next is None:
                # The function has not begun.
                _check_arguments(function, request)
            raise
        if isinstance(value, types.CoroutineType):
            import asyncio

            value = asyncio.run(value)
    except _Refused as error:
        return 1, {"reason": "SPAWN_ERROR", "error": str(error)}
    except SystemExit as error:
        return _code_of(error), report
    except BaseException as error:
        _print(error)
        return 1, {**report, "error": f"{name} raised {_brief(error)}; the output has the traceback"}
    try:
        return 0, {**report, "returned": _returned(value, request["most"])}
    except (TypeError, ValueError, RecursionError) as error:
        return 1, {**report, "error": f"{name} returned a value that can't be stored: {error}"}


def _run_script(path: str) -> NoReturn:
    """Run a script as `python -u -X utf8 ARGV...` does, and end as quickly as possible."""
    try:
        code = _script(path)
        interrupted = False
    except KeyboardInterrupt:
        code, interrupted = 1, True
    try:
        _finish()
    finally:
        try:
            _close_files()
        finally:
            if interrupted:
                import signal

                signal.signal(signal.SIGINT, signal.SIG_DFL)
                os.kill(os.getpid(), signal.SIGINT)
            os._exit(code)


def _script(path: str) -> int:
    """Run a script in a new module `__main__`. Returns the exit code, or raises KeyboardInterrupt."""
    sys.orig_argv = [sys.executable, "-u", "-X", "utf8", *sys.argv]
    if _LOCALE:
        os.environ.setdefault("LC_CTYPE", _LOCALE)
    # Instead of the agent's working directory.
    sys.path[0] = os.path.dirname(path)
    main = types.ModuleType("__main__")
    variables: dict[str, Any] = {"__file__": path, "__cached__": None, "__builtins__": builtins, "__annotations__": {}}
    main.__dict__.update(variables, __loader__=SourceFileLoader("__main__", path))
    sys.modules["__main__"] = main
    try:
        with open(path, "rb") as file:
            script = compile(file.read(), path, "exec", dont_inherit=True)
        exec(script, main.__dict__)
    except SystemExit as error:
        return _code_of(error)
    except BaseException as error:
        _print(error)
        if isinstance(error, KeyboardInterrupt):
            raise KeyboardInterrupt from None
        return 1
    return 0


def _close_files() -> None:
    """Write what a script has left in the buffers of open files, as the end of a program does."""
    import contextlib

    # Only those that the script has opened, because all older objects are frozen. The list keeps them open: otherwise a
    # file's buffer might be closed before the text on top of it is written.
    files = [one for one in gc.get_objects() if issubclass(type(one), io.IOBase)]
    if _threads() == 1:
        # No thread needs the script's variables any more.
        sys.modules.pop("__main__", None)
        gc.collect()
    for file in files:
        with contextlib.suppress(OSError, ValueError):
            file.flush()


def _threads() -> int:
    return sys.modules["threading"].active_count() if "threading" in sys.modules else 1


class _Refused(Exception):
    """The function can't be called. The message says why."""


def _code_of(error: SystemExit) -> int:
    if error.code is None or isinstance(error.code, int):
        return (error.code or 0) & 255
    print(error.code, file=sys.stderr)
    return 1


def _function(name: str) -> Any:
    module, _, path = name.partition(":")
    try:
        found: Any = sys.modules.get(module) or importlib.import_module(module)
    except BaseException as error:
        missing = error.name if isinstance(error, ModuleNotFoundError) else None
        if missing and f"{module}.".startswith(f"{missing}."):
            raise _Refused(
                f"the agent has no module {missing}. It looks in its working directory, in its PYTHONPATH, and among "
                f"the packages of {sys.executable}"
            ) from None
        _print(error)
        raise _Refused(f"can't import {module}: {_brief(error)}; the output has the traceback") from None
    for part in path.split("."):
        if not hasattr(found, part):
            from difflib import get_close_matches

            near = get_close_matches(part, dir(found), 1)
            raise _Refused(f"{module} has no function {path}" + (f"; did you mean {near[0]}?" if near else ""))
        found = getattr(found, part)
    if not callable(found):
        raise _Refused(f"{name} is not a function, but a value of type {type(found).__name__}")
    return found


def _check_arguments(function: Any, request: dict[str, Any]) -> None:
    import inspect

    try:
        signature = inspect.signature(function)
    except (TypeError, ValueError):
        # Some functions written in C have none.
        return
    try:
        signature.bind(*request["args"], **request["kwargs"])
    except TypeError as error:
        form = f"{request['function'].partition(':')[2]}{signature}"
        raise _Refused(f"args and kwargs don't fit {form[:500]}: {error}") from None


def _json(value: Any, quoted: Callable[[str], str] = encode_basestring) -> str:
    """Do what json.dumps does. The module json would take a megabyte."""
    # Most functions return nothing or a number. The encoder would write to many pages of memory.
    if value is None:
        return "null"
    if type(value) is int:
        return repr(value)
    return "".join(make_encoder({}, _not_json, quoted, None, ":", ",", False, False, False)(value, 0))


def _not_json(value: Any) -> NoReturn:
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable")


def _returned(value: Any, most: int) -> str:
    try:
        text = _json(value)
    except TypeError as error:
        raise TypeError(f"{error}. Return text, numbers, booleans, None, and lists and dicts of them") from None
    size = len(text.encode())
    if size > most:
        raise ValueError(f"it is {size:,} bytes of JSON, and at most {most:,} are taken. Save it, and return where")
    return text


def _print(error: BaseException) -> None:
    """Print the traceback as at the end of a program, without the frames of this file."""
    frames = error.__traceback__
    while frames and frames.tb_frame.f_code.co_filename in _HIDDEN:
        frames = frames.tb_next
    sys.excepthook(type(error), error.with_traceback(frames), frames)


def _brief(error: BaseException) -> str:
    import traceback

    return "".join(traceback.format_exception_only(type(error), error)).strip()[-500:]


def _end(code: int) -> NoReturn:
    """End as a program does, but without clearing all memory, which would take longer than most calls."""
    try:
        _finish()
    finally:
        os._exit(code)


def _finish() -> None:
    threading = sys.modules.get("threading")
    # Otherwise it has nothing to do, and would still take a twentieth of the time of a call.
    if threading and (len(threading._active) > 1 or threading._threading_atexits):
        threading._shutdown()
    atexit._run_exitfuncs()
    sys.stdout.flush()
    sys.stderr.flush()


def _room() -> tuple[int, int]:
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
    # No module of a task finds this one by its short name.
    del sys.modules[__name__]
    # Modules come from the working directory first, as with `python -m`, and never from this file's folder.
    sys.path[:] = [os.getcwd(), *(path for path in sys.path if path and path != os.path.dirname(__file__))]
    serve(_socket.socket(fileno=int(sys.argv[1])), sys.argv[2:])
