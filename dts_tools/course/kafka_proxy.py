"""KafkaProxy: a cable to Kafka, on which it takes long to find out where a topic begins or ends."""

import contextlib
import socket
from collections.abc import Iterator

from dts_tools.lab.cluster.fault_proxy import FaultProxy
from dts_tools.lab.fair_clock import poll_until
from dts_tools.lab.ports import LOOPBACK

LIST_OFFSETS = b"\x00\x02"
"""The API key of the request for the first or last offset of a partition (https://kafka.apache.org/protocol)."""
LONGEST_HOLD = 3.0
"""For how many seconds such requests wait at most. A correct agent may wait for the answer before it registers."""
SIZE_BYTES = 4
"""Each request and answer begins with its size."""


class KafkaProxy(FaultProxy):
    """Holds back requests for offsets, from the first one until `release` is called or LONGEST_HOLD has passed."""

    def __init__(self, to: int) -> None:
        self._released = False
        super().__init__(to)

    def release(self) -> None:
        """Forward the waiting requests, and all later ones."""
        self._released = True

    def _requests(self, client: socket.socket, server: socket.socket) -> None:
        with contextlib.suppress(OSError):
            for frame in _frames(client):
                if frame.startswith(LIST_OFFSETS, SIZE_BYTES):
                    poll_until(lambda: self._released, LONGEST_HOLD)
                    self.release()
                server.sendall(frame)
        self._hang_up(client, server)

    def _answers(self, server: socket.socket, client: socket.socket) -> None:
        with contextlib.suppress(OSError):
            for frame in _frames(server):
                # Kafka sends clients its own address, with which they would bypass this cable.
                client.sendall(frame.replace(_address(self._to), _address(self.port)))
        self._hang_up(server, client)


def _frames(connection: socket.socket) -> Iterator[bytes]:
    """Yield whole requests or answers, each with its size, until the connection ends. Raises OSError."""
    with connection.makefile("rb") as stream:
        while size := stream.read(SIZE_BYTES):
            yield size + stream.read(int.from_bytes(size, "big"))


def _address(port: int) -> bytes:
    """Return a broker's host and port as they are in Kafka's answers."""
    return LOOPBACK.encode() + port.to_bytes(4, "big")
