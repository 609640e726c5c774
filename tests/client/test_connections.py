"""The client's connections, with a server that sends the bytes that each test chooses."""

import select
import socket
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest

from dts_client.clock import SystemClock
from dts_client.errors import BadSetting, NotAllowed, SessionEnded, Unanswered, Unready
from dts_client.http import Document, Http, Refused
from dts_tools.lab.ports import LOOPBACK

WITHIN = 60
OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}"
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\n{}\n\r\n"
SHORT = b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n{}"


class Wire:
    """A client, and the server's end of its connections."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack, self.threads = stack, stack.enter_context(ThreadPoolExecutor())
        self._listener = stack.enter_context(socket.create_server((LOOPBACK, 0)))
        self._listener.settimeout(WITHIN)
        self.address = f"{LOOPBACK}:{self._listener.getsockname()[1]}"
        self.http = stack.enter_context(closing(Http(f"http://me:hunter2@{self.address}/é/", "", SystemClock())))

    def post(self, path: str = "/tasks", body: bytes | None = None) -> Future[Document]:
        return self.threads.submit(self.http.ask, "POST", path, body, again=False)

    def accept(self) -> socket.socket:
        connection = self._stack.enter_context(self._listener.accept()[0])
        connection.settimeout(WITHIN)
        return connection


def answer(connection: socket.socket, data: bytes = OK) -> bytes:
    """Answer a request, and return its beginning."""
    request = connection.recv(4096)
    assert request
    connection.sendall(data)
    return request


@pytest.fixture
def wire() -> Iterator[Wire]:
    with ExitStack() as stack:
        yield Wire(stack)


def test_a_connection_is_used_until_the_server_closes_it(wire: Wire) -> None:
    for _ in range(2):
        first = wire.post()
        with wire.accept() as connection:
            answer(connection)
            assert first.result() == {}
            second = wire.post()
            answer(connection)
            assert second.result() == {}


def test_after_a_reboot_only_one_idle_connection_is_tried(wire: Wire) -> None:
    posts = [wire.post() for _ in range(3)]
    idle = [wire.accept() for _ in posts]
    for connection in idle:
        answer(connection)
    assert [post.result() for post in posts] == [{}] * 3
    repeated = wire.threads.submit(wire.http.ask, "GET", "/tasks")
    # A machine that has restarted ends a connection only when something arrives on it.
    requests = []
    while idle:
        with select.select(idle, [], [], WITHIN)[0][0] as connection:
            requests.append(connection.recv(4096)[:3])
            idle.remove(connection)
    answer(wire.accept())
    assert (repeated.result(), requests) == ({}, [b"GET", b"", b""])


@pytest.mark.parametrize(
    ("body", "kind"),
    [
        (b'{"detail": "log in", "sessionEnded": true}', SessionEnded),
        (b'{"detail": "the session has ended"}', NotAllowed),
    ],
)
def test_an_ended_session_is_recognized_by_a_field(wire: Wire, body: bytes, kind: type) -> None:
    posted = wire.post()
    answer(wire.accept(), b"HTTP/1.1 401 Unauthorized\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
    assert type(posted.exception()) is kind


def test_a_fork_does_not_use_the_connection_of_its_parent(wire: Wire) -> None:
    program = f"""
import os
from dts_client.clock import SystemClock
from dts_client.http import Http
http = Http("http://{wire.address}", "", SystemClock())
http.ask("GET", "/before", again=False)
if os.fork():
    os.wait()
http.ask("GET", "/after", again=False)
"""
    with subprocess.Popen([sys.executable, "-c", program]) as process:
        answer(parent := wire.accept())
        answer(wire.accept())
        answer(parent)
        assert process.wait(WITHIN) == 0


def test_the_path_is_encoded_once_and_the_host_has_no_login(wire: Wire) -> None:
    posted = wire.post("/a b/c%23d")
    request = answer(wire.accept()).decode()
    assert posted.result() == {}
    assert request.startswith("POST /%C3%A9/a%20b/c%23d HTTP/1.1\r\n")
    assert f"\r\nHost: {wire.address}\r\n" in request


@pytest.mark.parametrize("data", [b"", b"SSH-2.0\r\n", SHORT, CHUNKED])
def test_an_incomplete_answer_is_no_answer(wire: Wire, data: bytes) -> None:
    posted = wire.post()
    with wire.accept() as connection:
        answer(connection, data)
    with pytest.raises(Unanswered, match=f"at {wire.address}/é has not answered"):
        posted.result()


@pytest.mark.parametrize("data", [SHORT, CHUNKED])
def test_an_incomplete_download_fails(wire: Wire, data: bytes) -> None:
    downloaded = wire.threads.submit(b"".join, wire.http.download("/file"))
    with wire.accept() as connection:
        answer(connection, data)
    with pytest.raises(Unready, match="download was interrupted"):
        downloaded.result()


def test_a_stream_yields_lines_at_once_and_leaving_it_closes_its_connection(wire: Wire) -> None:
    def first_line() -> bytes:
        with wire.http.stream("/events", {}) as lines:
            return next(lines)

    line, connection = wire.threads.submit(first_line), wire.accept()
    answer(connection, CHUNKED)
    assert line.result() == b"{}"
    assert connection.recv(1) == b""


def test_a_refusal_arrives_although_the_body_was_not_read(wire: Wire) -> None:
    posted = wire.post(body=bytes(20_000_000))
    with wire.accept() as connection:
        answer(connection, b"HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\n\r\n")
    with pytest.raises(Refused, match="too large"):
        posted.result()


@pytest.mark.parametrize("url", ["http://a:b", "http://a:70000", "http://[::1", "http://a b", "http://a\\@b", "a:80"])
def test_an_invalid_address_is_refused(url: str) -> None:
    with pytest.raises(BadSetting, match="DTS_API_URL"):
        Http(url, "", SystemClock())
