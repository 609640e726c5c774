"""DelayProxy: a TCP proxy that delays answers, so that something can happen before they arrive."""

import contextlib
import socket
import threading
from collections.abc import Callable

from dts_tools.lab.cluster.fault_proxy import CHUNK, FaultProxy
from dts_tools.lab.until import WaitTimeout, until


class DelayProxy(FaultProxy):
    """Forwards connections, and delays each answer by `delay` seconds, and for up to 30 more while `delays` is true."""

    def __init__(self, to: int, delay: float = 0.0, delays: Callable[[], bool] = lambda: False) -> None:
        self._delay, self._delays = delay, delays
        super().__init__(to)

    def _answers(self, server: socket.socket, client: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := server.recv(CHUNK):
                threading.Event().wait(self._delay)
                with contextlib.suppress(WaitTimeout):
                    until(lambda: not self._delays(), within=30)
                self._whole.wait()
                client.sendall(data)
        self._hang_up(server, client)
