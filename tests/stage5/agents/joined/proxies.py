"""Proxies on loopback: one in front of a server, and one behind which an agent sits."""

import contextlib
import select
import socket
import threading
from collections.abc import Callable
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Self

from dts_tools.lab.ports import LOOPBACK

PAGE = b"<html><h1>Bad Gateway</h1></html>"


class _Proxy(ThreadingHTTPServer):
    def __init__(self, handler: type[BaseHTTPRequestHandler], target: int) -> None:
        super().__init__((LOOPBACK, 0), handler)
        self.port, self.target = self.server_address[1], target

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def handle_error(self, *_: object) -> None:
        """Connections break on purpose here."""


class ReverseProxy(_Proxy):
    """Passes requests below `prefix` on to the port `target`.

    `before` gets each path first, and may block, or return a status for an error page. Connections are cut if
    `loses` returns True for the path, or if the answer takes `cut_after` seconds.
    """

    def __init__(self, target: int, prefix: str = "") -> None:
        super().__init__(_Forwarder, target)
        self.prefix, self.url = prefix, f"http://{LOOPBACK}:{self.port}{prefix}"
        self.before: Callable[[str], int | None] = lambda _: None
        self.loses: Callable[[str], bool] = lambda _: False
        self.cut_after, self.cuts = 60.0, 0
        self.seen: list[str] = []
        self.more_headers: dict[str, str] = {}


class _Forwarder(BaseHTTPRequestHandler):
    protocol_version, wbufsize, disable_nagle_algorithm = "HTTP/1.1", -1, True
    server: Any

    def do_POST(self) -> None:
        proxy: ReverseProxy = self.server
        body, path = self.rfile.read(int(self.headers["Content-Length"])), self.path.removeprefix(proxy.prefix)
        proxy.seen.append(path)
        status, content = proxy.before(path) if self.path.startswith(proxy.prefix) else 404, PAGE
        if not status:
            with contextlib.closing(HTTPConnection(LOOPBACK, proxy.target, timeout=proxy.cut_after)) as http:
                try:
                    http.request("POST", path, body, dict(self.headers))
                    answer = http.getresponse()
                    status, content = answer.status, answer.read()
                except TimeoutError:
                    proxy.cuts += 1
                    raise
                except OSError:
                    status = 502
        if proxy.loses(path):
            raise ConnectionAbortedError
        self.send_response_only(status)
        for name, value in proxy.more_headers.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)


class ConnectProxy(_Proxy):
    """Answers CONNECT for any host with a tunnel to the port `target`. `seen` has each host and login."""

    def __init__(self, target: int) -> None:
        super().__init__(_Tunnel, target)
        self.seen: list[tuple[str, str]] = []
        self.refusal = 0


class _Tunnel(BaseHTTPRequestHandler):
    server: Any

    def do_CONNECT(self) -> None:
        self.server.seen.append((self.path, self.headers.get("Proxy-Authorization", "")))
        if self.server.refusal:
            self.send_response_only(self.server.refusal)
            self.end_headers()
            return
        with socket.create_connection((LOOPBACK, self.server.target)) as there:
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            other = {there: self.connection, self.connection: there}
            while True:
                for line in select.select(list(other), [], [])[0]:
                    if not (data := line.recv(65_536)):
                        return
                    other[line].sendall(data)
