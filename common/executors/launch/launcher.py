"""Launcher: starts programs directly inside control groups, by glibc or by launch.c."""

import ctypes
import errno
import os
import shutil
import sys
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

from common.executors.launch.compiled import NotCompiled, load_compiled
from common.executors.launch.glibc import PosixSpawn, is_supported, version
from common.executors.launch.program import LaunchedProgram, Program

_CLONE3 = 435
"""The number of the system call, which is the same on all machines."""
_MAX_LAUNCHER_WAIT = 0.01
"""Seconds, which launch.c waits twice. Then the agent takes over, and raises the program's oom_score_adj."""


def join_with_nulls(texts: Iterable[str], count: int) -> bytes:
    """Encode `count` strings, with a null byte after each. Raises ValueError if a string contains a null byte."""
    # One buffer for C to split, because an array of ctypes takes ten times as long.
    data = os.fsencode("\0".join([*texts, ""]))
    if data.count(b"\0") != count:
        raise ValueError("embedded null byte")
    return data


_RunResult = ctypes.c_int * 5
"""`struct run` of launch.c."""


class CantLaunch(Exception):
    """Programs can't be started inside control groups here. The message says why."""


class Launcher:
    """Runs programs with a function like `run` in launch.c. Thread-safe."""

    def __init__(self, run: Callable[..., int]) -> None:
        self._run = run

    def launch(self, program: Program, cgroup_fd: int, events_fd: int, cancelled_fd: int) -> LaunchedProgram:
        """Start a program directly inside a cgroup, and wait briefly until it ends, prints or is cancelled.

        `cgroup_fd` is the cgroup's directory, and `events_fd` its cgroup.events. Raises OSError or ValueError if the
        program did not start. The caller should then try again with `spawn`, whose error gives the exact reason.
        """
        env = program.env
        if "=" in "".join(env):
            raise ValueError("illegal name of a variable")
        argv = program.argv
        assignments = map("=".join, env.items())
        argv_and_env = join_with_nulls([*argv, *assignments], len(argv) + len(env))
        path = os.fsencode(_find_executable(argv[0], env))
        wait_ms = int(1000 * min(program.timeout, _MAX_LAUNCHER_WAIT))
        cwd = os.fsencode(program.cwd)
        user_ids = program.user.ids if program.user else None
        # `_run` is a C function. It returns the pid or a negative errno, and writes its other outputs into `result`.
        result = _RunResult()
        pid = self._run(
            path, argv_and_env, len(argv), len(env), cwd, cgroup_fd, events_fd, cancelled_fd, wait_ms, result, user_ids
        )
        if pid <= 0:
            raise OSError(-pid, os.strerror(-pid))
        output_fd, exit_fd, ended, wait_status, waited_ms = result
        exit_code = os.waitstatus_to_exitcode(wait_status) if ended and wait_status >= 0 else None
        return LaunchedProgram(pid, output_fd, exit_fd, bool(ended), exit_code, waited_ms / 1000)


def find_launcher() -> Launcher:
    """Return the installed launch.c, or else the launcher of glibc. Never compiles. Raises CantLaunch."""
    return _choose()[0]


def expected_launcher() -> str:
    """Return the name of what starts programs on this machine. Raises CantLaunch."""
    return _choose()[1]


def _choose() -> tuple[Launcher, str]:
    if not sys.platform.startswith("linux"):
        raise CantLaunch("only Linux has control groups")
    if ctypes.CDLL(None, use_errno=True).syscall(_CLONE3, None, 0) < 0 and ctypes.get_errno() == errno.ENOSYS:
        raise CantLaunch("the system call clone3 is missing or blocked, as in most containers")
    try:
        return Launcher(load_compiled().run), "launch.c, which is compiled"
    except NotCompiled as error:
        if is_supported():
            return Launcher(PosixSpawn()), f"posix_spawn of {version()}"
        can_compile = os.uname().machine == "x86_64" and shutil.which("cc")
        advice = ". Run `dts launcher install` as this user" if can_compile else ""
        raise CantLaunch(f"{version()} is older than 2.39, and {error}{advice}") from error


def _find_executable(program: str, env: Mapping[str, str]) -> str:
    """Return the path of a program, searching the PATH in `env`. Raises FileNotFoundError or ValueError."""
    if "/" in program:
        return program
    for directory in os.get_exec_path(env):
        if not directory.startswith("/"):
            raise ValueError("PATH has a relative directory")
        path = f"{directory}/{program}"
        if os.access(path, os.X_OK) and Path(path).is_file():
            return path
    raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), program)
