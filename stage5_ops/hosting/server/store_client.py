"""The client with which the server's parts use the embedded store."""

import socket
import struct
from typing import Any

from redis import Redis, ResponseError

from common.redis_client.connect import connect
from stage5_ops.base.valkey import Valkey


def embedded_client(valkey: Valkey, **options: Any) -> Redis:
    """Return a client that reports a full disk like a Redis that keeps running. With `appendfsync always` it exits."""
    client = connect(valkey.url, **options)

    class Connection(client.connection_pool.connection_class):  # type: ignore[misc,name-defined]  # chosen by `connect`
        def _connect(self) -> socket.socket:
            try:
                return _KernelTimeoutSocket(super()._connect(), self.socket_timeout)
            except OSError:
                if valkey.disk_is_full():
                    raise ResponseError("MISCONF the disk of the server's data directory is full") from None
                raise

    client.connection_pool.connection_class = Connection
    return client


class _KernelTimeoutSocket(socket.socket):
    """With Python's own timeouts, each read and write takes a second system call, and often a change of thread."""

    def __init__(self, connected: socket.socket, seconds: float) -> None:
        super().__init__(fileno=connected.detach())
        self.settimeout(None)
        timeval = struct.pack("ll", *divmod(round(seconds * 1_000_000), 1_000_000))
        for option in (socket.SO_RCVTIMEO, socket.SO_SNDTIMEO):
            self.setsockopt(socket.SOL_SOCKET, option, timeval)

    def recv_into(self, *args: Any, **options: Any) -> int:
        try:
            return super().recv_into(*args, **options)
        except BlockingIOError:
            raise TimeoutError from None

    def sendall(self, *args: Any) -> None:
        try:
            super().sendall(*args)
        except BlockingIOError:
            raise TimeoutError from None
