"""Interpreter: the agent's handle of one warm interpreter, and of the processes that it forks."""

import contextlib
import json
import os
import select
import socket
import subprocess
import threading
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from common.executors.containment.process_group import PausedProcess
from common.executors.containment.processes import read_process
from common.executors.user import TaskUser
from common.features.task_hooks import AttemptPaths

PROGRAM = str(Path(__file__).with_name("start.py"))
CLIENT_FILES = [
    Path(__file__).parents[3] / "dts_client" / f"{name}.py"
    for name in ("outcomes", "task_rules", "marks", "encoding", "conversions", "hints", "objects")
]
"""The only modules outside of this folder that PROGRAM loads."""
ANSWER_WITHIN = 30.0
"""Seconds for an answer. A fork takes about a millisecond, but the machine may be busy."""
_POLL_INTERVAL = 0.02
_LONGEST_ANSWER = 16 << 20


class InterpreterGone(Exception):
    """The interpreter has died or does not answer. The message says more."""


@dataclass(frozen=True, slots=True)
class InterpreterSpec:
    """How to start a warm interpreter."""

    python: str
    env: Mapping[str, str]
    usual: Sequence[str] = ()
    """Modules of the standard library that each interpreter loads first."""
    directory: str = ""
    """The directory that is searched first for modules, if there is one."""
    user: TaskUser | None = None
    """Who runs it from its start, and so all its forks, if not the agent's user."""


@dataclass(frozen=True, slots=True)
class UnshareableModule:
    """A module of DTS_PRELOAD that forks can't share."""

    module: str
    reason: str
    failed: bool
    """Whether its import raised an error."""
    sets_variables: bool


class Interpreter:
    """A warm interpreter with modules of the standard `library` and of DTS_PRELOAD. Thread-safe.

    Blocks until it is ready. Raises InterpreterGone if that takes over `within` seconds, and OSError if it can't start.
    """

    def __init__(
        self,
        recipe: InterpreterSpec,
        library: Sequence[str] = (),
        preload: Sequence[str] = (),
        within: float = ANSWER_WITHIN,
    ) -> None:
        self.modules = frozenset([*library, *preload])
        arguments = [recipe.directory, ",".join([*recipe.usual, *library]), *preload]
        self._lock = threading.Lock()
        self._running = 0
        self._retired = False
        self._user = user = recipe.user
        program = program_for(user)
        # The agent's own directory may be one that the user must not see.
        popen = partial(user.popen, cwd=recipe.directory or "/") if user else subprocess.Popen
        self._control, theirs = socket.socketpair()
        with theirs:
            self._process = popen(
                [recipe.python, "-u", "-X", "utf8", program, str(theirs.fileno()), *arguments],
                env=recipe.env,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                pass_fds=[theirs.fileno()],
                start_new_session=True,
            )
        try:
            self._control.settimeout(within)
            report = json.loads(self._line())
            self._control.settimeout(ANSWER_WITHIN)
        except (OSError, ValueError, InterpreterGone):
            self.kill()
            raise InterpreterGone(f"{recipe.python} did not get ready to run functions") from None
        self.unshared = UnshareableModule(**report["refused"]) if report["refused"] else None
        """The first module that forks can't share. If there is one, this interpreter can't be used."""
        self.unfit: str = report["unfit"]
        """Why forks can't share even the start of this Python, or ''. Its forks start a new Python for each call."""
        self._files: list[tuple[str, list[int]]] = [(path, seen) for path, *seen in report["files"]]

    def changed(self) -> bool:
        """Return whether a file of its modules has changed, or whether it has ended."""
        return any(_seen(path) != seen for path, seen in self._files) or self._process.poll() is not None

    def fork(self, output: int, call: int) -> "ForkedProcess":
        """Fork a process for a call. Raises OSError if the machine can't, and InterpreterGone."""
        waiting, begin = os.pipe()
        try:
            with self._lock:
                if self._retired:
                    raise InterpreterGone("it was replaced")
                pid = int(self._request(b"%d" % os.fstat(call).st_size, [output, call, waiting]))
                if pid < 0:
                    raise OSError(-pid, os.strerror(-pid))
                if self._user:
                    self._check_child(pid)
                self._running += 1
                return ForkedProcess(self, pid, begin)
        except (OSError, InterpreterGone):
            os.close(begin)
            raise
        finally:
            os.close(waiting)

    def reap(self, pid: int) -> int | None:
        """Wait for a forked process. Returns its exit code, negative for a signal, or None if that is unknown."""
        code = None
        with contextlib.suppress(InterpreterGone):
            while (answer := self._reaped(pid)) == "runs":
                select.select([], [], [], _POLL_INTERVAL)
            code = int(answer) if answer != "unknown" else None
        with self._lock:
            self._running -= 1
            self._leave()
        return code

    def retire(self) -> None:
        """Fork no more. It ends after its last process."""
        with self._lock:
            self._retired = True
            self._leave()

    def kill(self) -> None:
        """End it at once. Processes that it forked keep running."""
        self._control.close()
        self._process.kill()
        self._process.wait()

    def _check_child(self, pid: int) -> None:
        """Tasks can change an interpreter of their user. It must not make the agent kill another user's process."""
        seen = read_process(pid)
        if seen is None or seen.parent != self._process.pid:
            self.kill()
            raise InterpreterGone(f"pid {pid} is not its child")

    def _reaped(self, pid: int) -> str:
        with self._lock:
            return self._request(b"%d" % pid)

    def _leave(self) -> None:
        if self._retired and not self._running:
            self.kill()

    def _request(self, request: bytes, files: Sequence[int] = ()) -> str:
        try:
            if files:
                socket.send_fds(self._control, [request], files)
            else:
                self._control.sendall(request)
            return self._line()
        except (OSError, InterpreterGone) as error:
            # A late response would be mistaken for the response to another request. Once it has ended, `changed`
            # says so, and the next call gets a new one.
            self._process.kill()
            self._process.wait()
            raise InterpreterGone(f"it does not answer: {error}") from error

    def _line(self) -> str:
        data = b""
        while not data.endswith(b"\n"):
            part = self._control.recv(65536)
            if not part:
                raise InterpreterGone("it has ended")
            data += part
            if len(data) > _LONGEST_ANSWER:
                raise InterpreterGone("its answer is too long")
        return data.decode().strip()


class ForkedProcess(PausedProcess):
    """A process that an interpreter forked for one call."""

    def __init__(self, interpreter: Interpreter, pid: int, begin: int) -> None:
        self._interpreter, self.pid, self._begin = interpreter, pid, begin

    def begin(self) -> None:
        with contextlib.suppress(BrokenPipeError):
            os.write(self._begin, b"1")
        os.close(self._begin)

    def exited(self) -> bool:
        return read_process(self.pid) is None

    def reap(self) -> int | None:
        return self._interpreter.reap(self.pid)


def program_for(user: TaskUser | None) -> str:
    """Return the path of start.py that this user can read. Raises OSError."""
    return str(user.readable(Path(PROGRAM).parent, *CLIENT_FILES) / Path(PROGRAM).name) if user else PROGRAM


def with_program(paths: AttemptPaths, program: str, searched: Iterable[str]) -> AttemptPaths:
    """Add what a sandbox must show to run `program`, which imports modules from the `searched` directories."""
    # A copy for another user contains the client's files.
    client = [str(CLIENT_FILES[0].parent)] if program == PROGRAM else []
    return replace(paths.reading(str(Path(program).parent), *client), modules=tuple(filter(None, searched)))


def _seen(path: str) -> list[int]:
    try:
        # For each call. A Path would take twice as long.
        found = os.stat(path)  # noqa: PTH116
    except OSError:
        return []
    return [found.st_mtime_ns, found.st_size, found.st_ino]
