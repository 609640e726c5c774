"""Finds out whether a TCP connection from this machine was opened by the user of this process."""

import os
import socket
import sys
from contextlib import suppress
from pathlib import Path

import psutil

from common.process.linux import is_linux

ROOT = 0
MAPPED = bytes(10) + b"\xff\xff"
"""The beginning of an IPv4 address in a socket for IPv6, which Java uses."""


def from_same_user(connection: socket.socket) -> bool:
    """Return whether the other end of an accepted IPv4 connection is still open, and belongs to this user or to root.

    The kernel lists all sockets with their owners: https://docs.kernel.org/networking/proc_net_tcp.html
    """
    if not is_linux():
        return _held_by_own_process(connection)
    for table, prefix in (("tcp", b""), ("tcp6", MAPPED)):
        with suppress(OSError), Path("/proc/net", table).open() as rows:
            ends = [_listed(prefix, *connection.getpeername()), _listed(prefix, *connection.getsockname())]
            for fields in map(str.split, rows):
                # A closed socket has no inode, and is listed as root's.
                if fields[1:3] == ends and fields[9] != "0":
                    return int(fields[7]) in (os.geteuid(), ROOT)
    return False


def _held_by_own_process(connection: socket.socket) -> bool:
    """Search this user's processes for the other end. On macOS, only root may list all sockets."""
    try:
        ends = [connection.getpeername(), connection.getsockname()]
    except OSError:
        return False
    # Search the student's programs first. Searching all processes can take longer than a client waits for Redis.
    descendants = {child.pid for child in psutil.Process().children(recursive=True)}
    highest_first = reversed(psutil.pids())
    for pid in sorted(highest_first, key=lambda pid: pid not in descendants):
        with suppress(psutil.Error, OSError):
            process = psutil.Process(pid)
            for link in process.net_connections("tcp") if process.uids().effective == os.geteuid() else ():
                found = [(end[0].removeprefix("::ffff:"), end[1]) for end in filter(None, (link.laddr, link.raddr))]
                if found == ends:
                    return True
    return False


def _listed(prefix: bytes, host: str, port: int) -> str:
    """Return an address as the kernel lists it, like 0100007F:1F90."""
    address = prefix + socket.inet_aton(host)
    words = (int.from_bytes(address[at : at + 4], sys.byteorder) for at in range(0, len(address), 4))
    return "".join(f"{word:08X}" for word in words) + f":{port:04X}"
