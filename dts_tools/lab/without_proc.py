"""Reads processes with psutil, on systems that have no /proc, like macOS.

macOS hides the environment of its own programs, like /bin/sh and /bin/sleep, and most facts about processes of other
users. psutil is imported late, so that `dts ps` on Linux does not load it.
"""

import os

STATES = {"stopped": "T", "zombie": "Z", "dead": "X"}


def all_pids() -> list[int]:
    """Return the pids of all processes."""
    import psutil

    # 0 is the kernel. A signal to it would go to our own process group.
    return [pid for pid in psutil.pids() if pid]


def stat(pid: int) -> tuple[str, int]:
    """Return the state letter that Linux would show, and a number for the start time; ('', 0) without the process."""
    import psutil

    try:
        process = psutil.Process(pid)
        # Unlike `create_time`, the start time in psutil's hash stays the same when the clock is set.
        return STATES.get(process.status(), "S"), hash(process)
    except psutil.Error:
        return "", 0


def children(pid: int) -> list[int]:
    """Return the pids of a process's children."""
    import psutil

    try:
        return [child.pid for child in psutil.Process(pid).children()]
    except psutil.Error:
        return []


def command_line(pid: int) -> list[str]:
    """Return the words of a command line; [] if the process has ended or is hidden."""
    import psutil

    try:
        return psutil.Process(pid).cmdline()
    # For a process that is just starting or ending, psutil on macOS also lets the others through.
    except psutil.Error, OSError, SystemError:
        return []


def environment(pid: int) -> bytes:
    """Return the variables of a process in the format of /proc; empty if it has ended or they are hidden."""
    import psutil

    try:
        variables = psutil.Process(pid).environ()
    except psutil.Error, OSError, SystemError:
        return b""
    return b"".join(os.fsencode(f"{name}={value}\0") for name, value in variables.items())


def open_files(pid: int) -> list[str]:
    """Return the paths of the regular files that a process holds open; [] if it has ended or is hidden."""
    import psutil

    try:
        return [file.path for file in psutil.Process(pid).open_files()]
    except psutil.Error, OSError:
        return []
