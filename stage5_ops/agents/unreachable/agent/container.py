"""A lock that is held for as long as this container runs, so that a later container can prove its end.

When process 1 of a PID namespace ends, the kernel kills all other processes in it. So only a process whose end also
ends process 1 takes the lock. Its forks, like the fence and the agent, inherit it.

All containers of a volume use one file, and each locks a random byte of it. A lock's id is DEVICE:INODE:BYTE. The
number of the namespace would be no id, because the kernel reuses it.
"""

import fcntl
import logging
import os
import secrets
import struct
import threading
from pathlib import Path

log = logging.getLogger("dts.outage")

FILE = ".containers"
INITS = frozenset({"catatonit", "docker-init", "dumb-init", "podman-init", "tini", "tini-static"})
"""Programs that start one command, and exit when it ends."""
KILLED_WITHIN = 2.0
"""Seconds that the kernel gets to end a container's other processes, after its lock was found to be free."""
_FLOCK = struct.Struct("hhqqi4x")
"""The `struct flock` of fcntl(2): type, whence, start, length and pid."""

_held: dict[Path, str] = {}
"""The ids of this process's locks, by directory. Forks inherit them together with the locks."""


def is_main_process() -> bool:
    """Return whether it is certain that the end of this process ends its PID namespace."""
    pid = os.getpid()
    try:
        if Path("/proc/self").readlink().name != str(pid):
            # This /proc describes another namespace.
            return False
        while pid != 1:
            parent = int(Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[1])
            if not _exits_with(parent, pid):
                return False
            pid = parent
    except OSError:
        # For example, the parent of `docker exec` is outside of the namespace.
        return False
    return True


def lock_if_main_process(home: Path) -> None:
    """Take the lock if this process may. Call it before the fence is started."""
    if is_main_process():
        lock_container(home)


def lock_container(home: Path) -> None:
    """Take the lock for the agent with this home, and never release it. Only for a container's main process."""
    directory = home / "boots"
    byte = secrets.randbits(62)
    try:
        directory.mkdir(parents=True, exist_ok=True)
        file = os.open(directory / FILE, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW, 0o600)
        fcntl.fcntl(file, fcntl.F_OFD_SETLK, _write_lock(byte))
        _held[directory] = _lock_id(file, byte)
    except OSError as error:
        log.warning("this container can't be recorded: %s: %s", directory / FILE, error.strerror)


def own_lock(directory: Path) -> str:
    """Return the id of this container's lock in a directory, or '' if it has none."""
    return _held.get(directory, "")


def has_ended(directory: Path, lock: str) -> bool:
    """Return whether the container with this lock has ended. It must have run on this kernel. May block for seconds."""
    try:
        byte = int(lock.rpartition(":")[2])
        with (directory / FILE).open("rb") as file:
            # A copy is never locked. But while the original is open, no copy has both its device and its inode.
            if _lock_id(file.fileno(), byte) != lock:
                return False
            holder = fcntl.fcntl(file, fcntl.F_OFD_GETLK, _write_lock(byte))
    except OSError, ValueError, struct.error:
        return False
    if _FLOCK.unpack(holder)[0] != fcntl.F_UNLCK:
        return False
    # The agent had the lock too, and usually gets its SIGKILL together with the tasks. But if all processes of dts
    # were killed first, the lock is free a moment before process 1 exits.
    threading.Event().wait(KILLED_WITHIN)
    return True


def _exits_with(parent: int, child: int) -> bool:
    program, *arguments = os.fsdecode(Path(f"/proc/{parent}/cmdline").read_bytes()).rstrip("\0").split("\0")
    # Without a command, `catatonit -P` keeps a pod alive, and its only child may be an orphan.
    has_command = any(not argument.startswith("-") for argument in arguments)
    if Path(program).name not in INITS or not has_command:
        return False
    # Of several children, any one could be the command.
    return Path(f"/proc/{parent}/task/{parent}/children").read_text().split() == [str(child)]


def _write_lock(byte: int) -> bytes:
    return _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, byte, 1, 0)


def _lock_id(file: int, byte: int) -> str:
    status = os.fstat(file)
    return f"{status.st_dev}:{status.st_ino}:{byte}"
