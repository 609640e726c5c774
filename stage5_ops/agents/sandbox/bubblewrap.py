"""Bubblewrap: starts the commands of one user in sandboxes.

    agent  →  bwrap, outside  →  sh, the sandbox's pid 1  →  the task

When pid 1 ends, the kernel kills all other processes of the sandbox, and only then bwrap ends.
"""

import math
import os
import shutil
import subprocess
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from itertools import filterfalse

from common.contracts import Cancellation, Output
from common.domain.result import Reason, Result, failure
from common.executors.containment.background import parse_process, unfinished_programs
from common.executors.containment.process_group import PausedProcess, ProcessGroups
from common.executors.failures import machine_failure, spawn_failure
from common.executors.launch.launcher import join_with_nulls
from common.executors.process import run_process
from common.executors.spawn import Command, NoSandbox, Process, spawn
from common.executors.user import TaskUser
from common.executors.warm.requests import private_file
from common.features.stage5.attempt_paths import AttemptPaths
from stage5_ops.agents.sandbox.mounts import PRIVATE, Mounts
from stage5_ops.agents.sandbox.paths import SYSTEM
from stage5_ops.agents.sandbox.python import Installation, modules_in
from stage5_ops.agents.sandbox.watch import MountWatch
from stage5_ops.agents.users.account import ANSWER_WITHIN
from stage5_ops.base.image import in_image

_ISOLATION = (
    *("--unshare-user", "--unshare-pid", "--unshare-ipc", "--unshare-uts", "--unshare-cgroup-try"),
    *("--cap-drop", "ALL", "--new-session", "--die-with-parent", "--as-pid-1"),
)
_NO_NESTING = "--disable-userns"
"""It needs bubblewrap 0.8, and a /proc/sys that is not read-only."""
_PAUSE = 0.05
_INIT = (
    'exec 2>/dev/null; (exec "$@" 2>&1 </dev/null); code=$? left={pauses}; '
    "while kill -0 -1 && [ $((left -= 1)) -ge 0 ]; do /bin/sleep {pause}; done; "
    "command -p find {private} -xdev -name '.*' -prune -o -name __pycache__ -prune -o -type f -print0 >&0; "
    "printf '\\0' >&0; "
    "[ $left -lt 0 ] && for process in /proc/[0-9]*; do "
    r"/bin/cat $process/stat $process/cmdline; printf '\0\n\0' || break; done >&0; exit $code"
)
"""Runs the task, and lets background processes finish. bwrap would not wait for the end of its own pid 1.

It lists the files that are left in /tmp, an empty name, and then the remaining processes in a pipe. That is its
descriptor 0, because dash can't use those above 9.
"""
_END_OF_PROCESS = b"\0\n\0"
_LONGEST_LIST = 65_536


def find_bubblewrap(user: TaskUser | None) -> Sequence[str]:
    """Return the program and the options with which this user has just made a sandbox. Raises NoSandbox."""
    if not (found := shutil.which("bwrap")):
        if in_image():
            raise NoSandbox("the image has no bubblewrap. Move this agent out of its container")
        raise NoSandbox("bubblewrap is not installed. Install it, as with `apt install bubblewrap`")
    mounts = Mounts(user.can_enter if user else _can_enter)
    mounts.show(SYSTEM)
    for more in ([_NO_NESTING], []):
        program = [os.path.realpath(found), *_ISOLATION, *more]
        if not (problem := _try([*program, *mounts.options(), "/bin/sh", "-c", ""], user)):
            return program
    whom = f" for the user {user.name}" if user else ""
    raise NoSandbox(f"bubblewrap fails{whom} ({problem}). Allow user namespaces as `dts docs sandbox` describes")


@dataclass(frozen=True, slots=True)
class Bubblewrap:
    """See common.executors.spawn.Sandbox. Thread-safe."""

    program: Sequence[str]
    python: Installation
    shown: Sequence[str]
    hidden: Sequence[str]

    @property
    def temporary(self) -> Sequence[str]:
        return PRIVATE

    def run(self, command: Command, cancelled: Cancellation, output: Output, process_groups: ProcessGroups) -> Result:
        if isinstance(prepared := self.prepare(command), Result):
            return prepared
        with closing(prepared):
            return prepared.explain(run_process(prepared.command, cancelled, output, process_groups, prepared.start))

    def prepare(self, command: Command) -> _Prepared | Result:
        with ExitStack() as files:
            try:
                mounts = self.mounts(command.user, command.paths)
                if command.has_custom_cwd and not mounts.has(command.cwd):
                    advice = "Leave `cwd` out, or add the directory to DTS_SANDBOX_SHOW on the agent"
                    return failure(Reason.SPAWN_ERROR, f"cwd: the sandbox does not show {command.cwd!r}. {advice}")
                options, status = (files.enter_context(private_file()) for _ in range(2))
                options.write(self._options(command, mounts))
                options.seek(0)
                reading, writing = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
                files.callback(os.close, reading)
                files.callback(os.close, writing)
            except ValueError as error:
                return spawn_failure(command, error)
            except OSError as error:
                return machine_failure(error)
            outer = self._outer(command, options.fileno(), status.fileno())
            return _Prepared(outer, mounts, status.fileno(), (reading, writing), files.pop_all().close)

    def watch(self, paths: AttemptPaths) -> Callable[[], bool]:
        mounted = [*SYSTEM, *self.python.paths, *self.shown, *paths.readable, *self.hidden]
        return MountWatch(mounted, self._searched(paths)).is_current

    def prefix(self, readable: Sequence[str]) -> list[str]:
        """Return the words that start the command after them as pid 1 of a sandbox, with the caller's environment."""
        user_base = ["--setenv", "PYTHONUSERBASE", self.python.user_base] if self.python.user_base else []
        return [*self.program, *self.mounts(None, AttemptPaths(tuple(readable))).options(), *user_base]

    def mounts(self, user: TaskUser | None, paths: AttemptPaths) -> Mounts:
        """Return the file system of a new sandbox."""
        mounts = Mounts(user.can_enter if user else _can_enter)
        mounts.show([*SYSTEM, *self.python.paths, *self.shown])
        for directory in self._searched(paths):
            mounts.show(modules_in(directory))
        mounts.show(paths.readable)
        mounts.hide(self.hidden)
        mounts.show(paths.writable, writable=True)
        return mounts

    def _searched(self, paths: AttemptPaths) -> list[str]:
        """Return the directories whose modules are shown."""
        searched = [*self.python.projects, *paths.modules]
        hidden = set(map(os.path.realpath, self.hidden)) if searched else set()
        return [directory for directory in searched if os.path.realpath(directory) not in hidden]

    def _options(self, command: Command, mounts: Mounts) -> bytes:
        """Return the options that go through a file, because all users can see the arguments of a process."""
        options = [*mounts.options(), "--chdir", command.cwd]
        user_base = {"PYTHONUSERBASE": self.python.user_base} if self.python.user_base else {}
        for name, value in {**user_base, **command.env}.items():
            options += ["--setenv", name, value]
        return join_with_nulls(options, len(options))

    def _outer(self, command: Command, options: int, status: int) -> Command:
        script = _INIT.format(pauses=math.ceil(command.linger / _PAUSE), pause=_PAUSE, private=" ".join(PRIVATE))
        init = ["/bin/sh", "-c", script, "sandbox"]
        return replace(
            command,
            argv=[*self.program, "--args", str(options), "--json-status-fd", str(status), *init, *command.argv],
            # bwrap starts outside. With LD_PRELOAD, the task's variables would run its code there.
            env=command.mark,
            cwd="/",
            has_custom_cwd=False,
            descriptors=(*command.descriptors, options, status),
            sandbox=None,
            main_process_only_waits=True,
        )


@dataclass(frozen=True, slots=True)
class _Prepared:
    """See common.executors.spawn.PreparedSandbox."""

    command: Command
    mounts: Mounts
    status: int
    """The file in which bwrap reports."""
    leftovers: tuple[int, int]
    """The two ends of the pipe in which pid 1 reports."""
    close: Callable[[], None]
    own_processes: int = 2

    def start(self, command: Command, output: int) -> Process:
        """Start bwrap, which first reads further options from an empty pipe. So it waits until that is closed."""
        waiting, begin = os.pipe()
        try:
            program, *words = command.argv
            argv = [program, "--args", str(waiting), *words]
            descriptors = (*command.descriptors, waiting)
            waits = replace(command, argv=argv, descriptors=descriptors)
            return _Waiting(spawn(waits, output, stdin=self.leftovers[1]), begin)
        except BaseException:
            os.close(begin)
            raise
        finally:
            os.close(waiting)

    def explain(self, result: Result) -> Result:
        files_left, programs = _read_leftovers(self.leftovers[0])
        result = replace(result, left_files=tuple(filterfalse(self.mounts.is_shown, files_left)))
        if programs:
            result = replace(result, killed_programs=programs)
        began = b'"exit-code"' in os.pread(self.status, 4096, 0)
        if result.reason is Reason.EXIT_CODE and result.exit_code == 1 and not began:
            problem = "the sandbox could not start; the output has the message of bubblewrap. See `dts docs sandbox`"
            return replace(failure(Reason.SPAWN_ERROR, problem), proof=result.proof)
        return result


class _Waiting(PausedProcess):
    """bwrap before its first fork. So all processes of the sandbox inherit its control group and its OOM score."""

    def __init__(self, process: Process, begin: int) -> None:
        self.pid = process.pid
        self.exited = process.exited
        self.reap = process.reap
        self._begin = begin

    def begin(self) -> None:
        os.close(self._begin)


def _read_leftovers(pipe: int) -> tuple[list[str], tuple[str, ...]]:
    """Return the paths of the files and the names of the programs that pid 1 has listed before its end."""
    try:
        listed = os.read(pipe, _LONGEST_LIST)
    except BlockingIOError:
        return [], ()
    paths, _, processes = (b"\0" + listed).partition(b"\0\0")
    return [path.decode(errors="replace") for path in paths.split(b"\0") if path], _killed_programs(processes)


def _killed_programs(listed: bytes) -> tuple[str, ...]:
    processes = []
    for entry in listed.split(_END_OF_PROCESS):
        stat, _, cmdline = entry.partition(b"\n")
        if (process := parse_process(stat, cmdline)) and process.info.pid != 1:
            processes.append(process)
    return unfinished_programs(processes)


def _can_enter(directory: str) -> bool:
    return os.access(directory, os.X_OK)


def _try(argv: Sequence[str], user: TaskUser | None) -> str:
    """Run a program. Returns why it has failed, or ''."""
    popen = user.popen if user else subprocess.Popen
    try:
        with popen(argv, cwd="/", env={}, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
            try:
                message = process.communicate(timeout=ANSWER_WITHIN)[1].decode(errors="replace").strip()
            finally:
                process.kill()
    except OSError as error:
        return str(error)
    except subprocess.TimeoutExpired:
        return f"no answer in {ANSWER_WITHIN:g} s"
    return (message or f"exit code {process.returncode}") if process.returncode else ""
