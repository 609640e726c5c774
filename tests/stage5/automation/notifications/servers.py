"""A mail server and an HTTP proxy on this machine, for one test."""

import select
import socket
import socketserver
import ssl
import threading
from base64 import b64decode
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from email import message_from_bytes, policy
from email.message import EmailMessage
from urllib.parse import urlsplit

from dts_tools.lab.ports import LOOPBACK
from tests.support.certificates import CertificateFiles


@contextmanager
def serving(handle: Callable[[socket.socket], None]) -> Iterator[int]:
    """Call `handle` for each connection to a free port, and yield the port."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            # A sender may give up at any point.
            with suppress(OSError, ValueError):
                handle(self.request)

    with socketserver.ThreadingTCPServer((LOOPBACK, 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=[0.02])
        thread.start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()
            thread.join()


def server_context(files: CertificateFiles) -> ssl.SSLContext:
    """Return the context for a server with this certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files.certificate, files.key)
    return context


@dataclass
class SmtpServer:
    """Speaks SMTP, and keeps what it got."""

    port: int = 0
    tls: ssl.SSLContext | None = None
    """With it, STARTTLS is offered."""
    tls_at_once: bool = False
    mechanisms: str = "LOGIN PLAIN"
    answers: dict[str, str] = field(default_factory=dict)
    """Other answers than the usual ones, by command."""
    commands: list[str] = field(default_factory=list)
    logins: list[list[str]] = field(default_factory=list)
    mails: list[EmailMessage] = field(default_factory=list)

    def handle(self, line: socket.socket) -> None:
        if not self.tls_at_once:
            line.sendall(b"220 test\r\n")
            if not self._talk(line, starttls=bool(self.tls)):
                return
        assert self.tls
        with self.tls.wrap_socket(line, server_side=True) as secure:
            if self.tls_at_once:
                secure.sendall(b"220 test\r\n")
            self._talk(secure, starttls=False)

    def _talk(self, line: socket.socket, *, starttls: bool) -> bool:
        """Returns whether the client asks for TLS."""
        hello = "250-test\r\n" + "250-STARTTLS\r\n" * starttls + f"250 AUTH {self.mechanisms}"
        usual = {"EHLO": hello, "STARTTLS": "220 go on", "AUTH": "235 welcome", "QUIT": "221 bye"}
        with line.makefile("rb") as lines:

            def ask(prompt: bytes) -> str:
                line.sendall(b"334 " + prompt + b"\r\n")
                return b64decode(lines.readline()).decode()

            for raw in lines:
                self.commands.append(raw.decode().strip())
                word, *rest = raw.decode().split()
                word = word.upper()
                if word == "AUTH" and rest[0] == "PLAIN":
                    self.logins.append(b64decode(rest[1]).decode().split("\0")[1:])
                elif word == "AUTH":
                    self.logins.append([ask(b"VXNlcm5hbWU6"), ask(b"UGFzc3dvcmQ6")])
                elif word == "DATA":
                    line.sendall(b"354 go on\r\n")
                    self.mails.append(
                        message_from_bytes(b"".join(iter(lines.readline, b".\r\n")), policy=policy.default)
                    )
                line.sendall(f"{(usual | self.answers).get(word, '250 ok')}\r\n".encode())
                if word == "STARTTLS":
                    return True
        return False


@dataclass
class ForwardProxy:
    """An HTTP proxy. Whatever it is asked for, it connects only to `port` on this machine."""

    url: str = ""
    port: int = 0
    status: int = 200
    requests: list[list[str]] = field(default_factory=list)
    """The first line and the headers of each request."""

    @property
    def targets(self) -> list[str]:
        return [request[0].removesuffix(" HTTP/1.1") for request in self.requests]

    def handle(self, line: socket.socket) -> None:
        data = b""
        while b"\r\n\r\n" not in data and (more := line.recv(65_536)):
            data += more
        self.requests.append(data.partition(b"\r\n\r\n")[0].decode().split("\r\n"))
        if self.status != 200:
            line.sendall(b"HTTP/1.1 %d No\r\nContent-Length: 0\r\n\r\n" % self.status)
            return
        with socket.create_connection((LOOPBACK, self.port)) as server:
            if data.startswith(b"CONNECT "):
                line.sendall(b"HTTP/1.1 200 Connection established\r\n\r\n")
            else:
                server.sendall(data.replace(b"http://" + urlsplit(data.split()[1]).netloc, b"", 1))
            while True:
                for end in select.select([line, server], [], [])[0]:
                    if not (data := end.recv(65_536)):
                        return
                    (server if end is line else line).sendall(data)
