"""A receiver of webhooks on this machine, for one test."""

import json
import ssl
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from dts_tools.lab.ports import LOOPBACK


@dataclass
class WebhookReceiver:
    """Answers every POST as the test says, and keeps what it got."""

    url: str = ""
    port: int = 0
    status: int = 204
    answer: bytes = b""
    headers: dict[str, str] = field(default_factory=dict)
    goes_on: threading.Event = field(default_factory=threading.Event)
    """A slow receiver answers when this is set."""
    slow: bool = False
    paths: list[str] = field(default_factory=list)
    pings: list[str] = field(default_factory=list)
    """The paths of GET requests."""
    got: list[tuple[Mapping[str, str], bytes]] = field(default_factory=list)
    times: list[float] = field(default_factory=list)
    """When each request arrived, in seconds since 1970."""

    @property
    def said(self) -> list[Any]:
        """The bodies."""
        return [json.loads(body) for _, body in self.got]

    @property
    def ids(self) -> list[str]:
        return [headers["webhook-id"] for headers, _ in self.got]


@contextmanager
def receiving(tls: ssl.SSLContext | None = None, port: int = 0) -> Iterator[WebhookReceiver]:
    """Start a receiver, by default on a free port."""
    receiver = WebhookReceiver()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            length = int(self.headers["Content-Length"])
            body = self.rfile.read(length)
            if len(body) < length:
                # Its sender was killed. The message has not arrived, and must come again.
                return
            receiver.times.append(time.time())
            receiver.paths.append(self.path)
            receiver.got.append(({name.lower(): value for name, value in self.headers.items()}, body))
            if receiver.slow:
                receiver.goes_on.wait(60)
            self.send_response(receiver.status)
            for name, value in receiver.headers.items():
                self.send_header(name, value)
            self.send_header("Content-Length", str(len(receiver.answer)))
            # A sender may have given up meanwhile.
            with suppress(ConnectionError):
                self.end_headers()
                self.wfile.write(receiver.answer)

        def do_GET(self) -> None:
            # The status comes first, because a test may change it as soon as it sees the ping.
            self.send_response(receiver.status)
            receiver.pings.append(self.path)
            self.end_headers()

        def log_request(self, *_: object) -> None:
            """Say nothing."""

    server = ThreadingHTTPServer((LOOPBACK, port), Handler)
    server.daemon_threads = True
    if tls:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    thread = threading.Thread(target=server.serve_forever, args=[0.02])
    thread.start()
    receiver.port = server.server_port
    receiver.url = f"{'https' if tls else 'http'}://{LOOPBACK}:{receiver.port}/hook?room=1"
    try:
        yield receiver
    finally:
        receiver.goes_on.set()
        server.shutdown()
        thread.join()
        server.server_close()
