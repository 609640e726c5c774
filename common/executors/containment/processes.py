"""Reads processes from /proc. Those that end while they are read are left out."""

import contextlib
import os
import select
import signal
import threading
import time
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

HIDEPID_ADVICE = "mount /proc without hidepid, or with gid= of one of the agent's groups, or give it control groups"
"""What to do if /proc hides processes."""
_READ_SIZE = 16_384
_CHILDREN_READ_SIZE = 65_536
_POLL_INTERVAL = 0.001
"""Seconds between two checks of processes that are killed, or load a program."""
_EXEC_TIMEOUT = 0.5
"""How long to wait for the environment of a process that loads a program, in seconds."""


@dataclass(frozen=True, slots=True)
class ProcessInfo:
    """A live process."""

    pid: int
    parent: int
    pgid: int
    session: int


def proc_file(pid: int, name: str) -> bytes:
    """Return a process' stat, environ or cmdline; empty if it has ended or belongs to another user."""
    try:
        # With few system calls, because this is called for all processes of the machine.
        file = os.open(f"/proc/{pid}/{name}", os.O_RDONLY)
        try:
            data = part = os.read(file, _READ_SIZE)
            while len(part) == _READ_SIZE:
                data += (part := os.read(file, _READ_SIZE))
            return data
        finally:
            os.close(file)
    except OSError:
        return b""


def read_process(pid: int) -> ProcessInfo | None:
    """Return the process with this pid, or None if it has ended."""
    # The program's name, in parentheses, can have any characters. Only numbers follow it.
    fields = proc_file(pid, "stat").rpartition(b")")[2].split(maxsplit=18)
    # A process stays alive after its first thread has ended, if it has others.
    if not fields or (fields[0] in b"ZX" and int(fields[17]) <= 1):
        return None
    return ProcessInfo(pid, int(fields[1]), int(fields[2]), int(fields[3]))


def started_before(pid: int, moment: float) -> bool:
    """Return whether a process is known to be older than a time of CLOCK_BOOTTIME."""
    fields = proc_file(pid, "stat").rpartition(b")")[2].split()
    # Field 22 in proc(5), which is rounded down to a clock tick.
    return bool(fields) and (int(fields[19]) + 1) / os.sysconf("SC_CLK_TCK") < moment


def control_group(pid: int) -> str:
    """Return the path of a process's control group of version 2, or '' if it can't be read."""
    return os.fsdecode((b"\n" + proc_file(pid, "cgroup")).partition(b"\n0::")[2].strip())


def is_in_container(pid: int) -> bool:
    """Return whether a process has a pid namespace under that of /proc."""
    return len(proc_file(pid, "status").partition(b"\nNSpid:")[2].partition(b"\n")[0].split()) > 1


def all_pids() -> list[int]:
    """Return the pids of all processes, including zombies."""
    return [int(name) for name in os.listdir("/proc") if name.isdigit()]  # noqa: PTH208


def all_processes() -> dict[int, ProcessInfo]:
    """Return all live processes, by pid."""
    return {pid: process for pid in all_pids() if (process := read_process(pid))}


def children(pid: int) -> list[int]:
    """Return the children of a process's first thread, with zombies. Raises OSError if they are not listed."""
    with open(f"/proc/{pid}/task/{pid}/children", "rb") as file:  # noqa: PTH123
        return list(map(int, file.read().split()))


def read_child_pids(children_fd: int) -> list[int]:
    """Return the pids in an open `children` file of /proc, even if /proc hides its process now. Raises OSError."""
    data = b""
    while chunk := os.pread(children_fd, _CHILDREN_READ_SIZE, len(data)):
        data += chunk
    return list(map(int, data.split()))


def is_hidden(pid: int) -> bool:
    """Return whether /proc hides this process or zombie. With the mount option hidepid, it hides processes of other
    users and those that are not dumpable.
    """
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    except PermissionError:
        pass
    return not proc_file(pid, "stat")


def descendants(pid: int) -> list[int]:
    """Return all descendants of a process. Reads the children of each of their threads.

    Raises OSError if the kernel does not list children.
    """
    # Fail now if the kernel has no such files. Later, a missing file only means that a thread has ended.
    os.stat(f"/proc/self/task/{threading.get_native_id()}/children")  # noqa: PTH116
    found: dict[int, None] = {}  # an ordered set
    to_visit = [pid]
    while to_visit:
        child_pids: list[int] = []
        for thread in _thread_directories(to_visit.pop()):
            with contextlib.suppress(OSError), open(f"{thread}/children", "rb") as file:  # noqa: PTH123
                child_pids += map(int, file.read().split())
        to_visit += [child for child in child_pids if child not in found]
        found.update(dict.fromkeys(child_pids))
    return list(found)


def _thread_directories(pid: int) -> list[str]:
    """Return the directory in /proc of each thread of a process; none if it has ended."""
    try:
        return [f"/proc/{pid}/task/{thread}" for thread in os.listdir(f"/proc/{pid}/task")]  # noqa: PTH208
    except OSError:
        return []


def with_descendants(roots: Iterable[int], table: Mapping[int, ProcessInfo]) -> list[int]:
    """Return these processes and their descendants in `table`, parents before children."""
    children_by_parent: dict[int, list[int]] = {}
    for process in table.values():
        children_by_parent.setdefault(process.parent, []).append(process.pid)
    found: dict[int, None] = {}
    generation = list(roots)
    while generation:
        found.update(dict.fromkeys(generation))
        generation = [child for pid in generation for child in children_by_parent.get(pid, ()) if child not in found]
    return list(found)


def has_variables(pid: int, mark: Mapping[str, str]) -> bool:
    """Return whether a process was started with these variables. False if its environment can't be read."""
    deadline = time.monotonic() + _EXEC_TIMEOUT
    while not (found := proc_file(pid, "environ")):
        if not _has_environment(pid) or time.monotonic() > deadline:
            return False
        select.select([], [], [], _POLL_INTERVAL)
    environment = b"\0%b\0" % found
    return all(os.fsencode(f"\0{name}={value}\0") in environment for name, value in mark.items())


def _has_environment(pid: int) -> bool:
    """Return whether a process has variables that we may read, or is getting them: during `execve`, it shows none."""
    fields = proc_file(pid, "stat").rpartition(b")")[2].split()
    if len(fields) < 49:
        return False
    # Fields 23, 27, 50 and 51 in proc(5). The end of the code is 0 until a program is loaded, and 1 if it is secret.
    size, code_end, start, end = (int(fields[number - 3]) for number in (23, 27, 50, 51))
    expected = size > 0 and (code_end == 0 or (code_end > 1 and start != end))
    return expected and (os.access(f"/proc/{pid}/environ", os.R_OK) or code_end == 0)


def send_signal(pids: Iterable[int], signal_number: int) -> None:
    """Signal each process. Those that have ended or belong to another user are skipped."""
    for pid in pids:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.kill(pid, signal_number)


def signal_pgid(pgid: int, signal_number: int) -> None:
    """Signal a POSIX process group, if it exists and we have the permission."""
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(pgid, signal_number)


def kill(pids: Collection[int], timeout: float) -> bool:
    """Kill processes, and wait up to `timeout` seconds. Returns whether all have ended; zombies count as ended."""
    deadline = time.monotonic() + timeout
    send_signal(pids, signal.SIGKILL)
    alive = [pid for pid in pids if read_process(pid)]
    while alive and time.monotonic() < deadline:
        select.select([], [], [], _POLL_INTERVAL)
        alive = [pid for pid in alive if read_process(pid)]
    return not alive
