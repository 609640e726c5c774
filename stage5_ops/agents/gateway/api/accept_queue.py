"""Finds the new connections that have waited too long to be worth a TLS handshake.

An agent whose request times out connects again. If the kernel's queue of new connections takes longer than that time
limit, each handshake is for a client that has left, and the queue never gets shorter.
"""

import socket
import struct

from common.process.linux import is_linux

LONG_QUEUE = 64
"""A shorter queue ends soon by itself, for example after a stall of the machine."""
LONGEST_WAIT = 1.5
"""In seconds: half of the time limit of a renewal in a cluster."""
_UNACKED = 24
_LAST_DATA_RECV = 52
"""Offsets in Linux's struct tcp_info. For a listener, `tcpi_unacked` is the length of its queue."""


def is_overdue(connection: socket.socket, listener: socket.socket) -> bool:
    """Return whether a TCP connection that was just accepted has waited for long, and many others wait behind it."""
    if not is_linux() or _tcp_info(listener, _UNACKED) < LONG_QUEUE:
        return False
    return _tcp_info(connection, _LAST_DATA_RECV) >= 1000 * LONGEST_WAIT


def _tcp_info(tcp_socket: socket.socket, offset: int) -> int:
    info = tcp_socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, offset + 4)
    return int(struct.unpack_from("I", info, offset)[0])
