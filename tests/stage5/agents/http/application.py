"""An application on loopback that answers with any bytes."""

import ssl
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from email.message import Message
from http.client import parse_headers
from socketserver import StreamRequestHandler, ThreadingTCPServer
from typing import NamedTuple

JSON = "Content-Type: application/json"


class Received(NamedTuple):
    line: str
    headers: Message
    body: bytes


def head(*headers: str, status: int = 200) -> bytes:
    return "\r\n".join([f"HTTP/1.1 {status} ", *headers, "", ""]).encode()


def whole(body: bytes = b"", *headers: str, status: int = 200) -> bytes:
    return head(f"Content-Length: {len(body)}", *headers, status=status) + body


class Application(ThreadingTCPServer):
    """It sends the pieces from `respond`, and closes the connection."""

    daemon_threads = True

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.received: list[Received] = []
        self.respond: Callable[[Received], Iterable[bytes]] = lambda _: [whole()]

    def answers(self, *pieces: bytes) -> None:
        self.respond = lambda _: pieces


class _Handler(StreamRequestHandler):
    server: Application

    def handle(self) -> None:
        with suppress(OSError):
            line = self.rfile.readline().decode().removesuffix(" HTTP/1.1\r\n")
            headers = parse_headers(self.rfile)
            request = Received(line, headers, self.rfile.read(int(headers.get("Content-Length", 0))))
            self.server.received.append(request)
            for piece in self.server.respond(request):
                self.wfile.write(piece)


@contextmanager
def serving(tls: ssl.SSLContext | None = None) -> Iterator[Application]:
    with Application() as application:
        if tls:
            application.socket = tls.wrap_socket(application.socket, server_side=True)
            application.url = application.url.replace("http", "https")
        threading.Thread(target=application.serve_forever, args=[0.01], daemon=True).start()
        try:
            yield application
        finally:
            application.shutdown()
