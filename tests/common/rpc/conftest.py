import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack
from typing import Any

import pytest

from common.clock import SystemClock
from common.process.service import ServiceHost
from common.rpc.server import RpcServer

SECRET = "between us"
SERVICE = "tests"
Serve = Callable[..., RpcServer]


@pytest.fixture
def serve() -> Iterator[Serve]:
    """Starts a provider of `echo` and other given methods."""
    with ExitStack() as cleanup:

        def started(**methods: Callable[[Mapping[str, Any]], Any]) -> RpcServer:
            clock = SystemClock()
            server = RpcServer("127.0.0.1:0", SECRET, SERVICE, {"echo": dict, **methods}, clock)
            host = ServiceHost([server], clock)
            host.start()
            cleanup.callback(host.stop)
            server.stop = host.stop  # type: ignore[attr-defined]
            return server

        yield started


@pytest.fixture
def released() -> Iterator[threading.Event]:
    """Set at the end, so that nothing waits forever."""
    event = threading.Event()
    yield event
    event.set()
