"""DelayProxy: a TCP proxy that delays answers, so that something can happen before they arrive."""

import contextlib
import socket
from collections.abc import Callable

from dts_tools.lab.cluster.fault_proxy import CHUNK, FaultProxy
from dts_tools.lab.until import WaitTimeout, until


class DelayProxy(FaultProxy):
    """Forwards connections, and delays each answer while `delays` returns True, for 30 seconds at most."""

    def __init__(self, to: int, delays: Callable[[], bool] = lambda: False) -> None:
        self._delays = delays
        super().__init__(to)

    def _answers(self, server: socket.socket, client: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := server.recv(CHUNK):
                with contextlib.suppress(WaitTimeout):
                    until(lambda: not self._delays(), within=30)
                self._whole.wait()
                client.sendall(data)
        self._hang_up(server, client)
