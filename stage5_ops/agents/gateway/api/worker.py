"""AgentWorker: serves the small requests of agents in gunicorn's event loop, so that they need no threads.

With a thread for each request, a thousand agents that ask at once spend the processor on switching between threads.
"""

import re
import selectors
import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Any, NamedTuple

from gunicorn import util
from gunicorn.http import RequestParser, wsgi
from gunicorn.http.errors import ParseException

from stage4_api.api.serving.https import TlsConnection
from stage4_api.api.serving.server import BACKLOG, Worker, prepare_environ, send_whole
from stage5_ops.agents.gateway.api.accept_queue import is_overdue
from stage5_ops.base.agent_api.calls import CALLS

SEND_LATER = "dts.send_later"
"""If the WSGI environment has this key, the application must not block, and its return value is ignored.

It calls `start_response` and then this function with the body, at any time and in any thread.
"""
UNREAD_FOR = "dts.unread_for"
"""The key for the seconds that a request has waited for the loop, at least."""
LARGEST_REQUEST = 32_768
LARGEST_ANSWER = 8192
"""In bytes. Larger requests and answers get a thread, because they may have to wait for the network."""
BODY_WITHIN = 0.5
"""After so many seconds, an incomplete request gets a thread, which has the time limits for slow clients."""
ACCEPTS = 128
"""The most new connections in one round of the loop. gunicorn accepts one, however long a round takes."""

_REQUEST_LINES = tuple(f"POST {path} HTTP/1.".encode() for path in CALLS)
_LENGTH = re.compile(rb"\r\ncontent-length: *(\d{1,9})\r\n", re.IGNORECASE)
_NEEDS_THREAD = re.compile(rb"\r\n(transfer-encoding|expect|script_name)\b", re.IGNORECASE)
_KEEP_OPEN: Future[bool] = Future()
_KEEP_OPEN.set_result(True)


class _Answer(NamedTuple):
    conn: Any
    response: Any
    body: bytes


class _IdleConnections:
    """Replaces gunicorn's deque, which searches through thousands of connections to remove one."""

    def __init__(self) -> None:
        self._oldest_first: OrderedDict[Any, None] = OrderedDict()

    def __len__(self) -> int:
        return len(self._oldest_first)

    def __iter__(self) -> Iterator[Any]:
        return iter(self._oldest_first)

    def __getitem__(self, index: int) -> Any:
        return next(islice(self._oldest_first, index, None))

    def append(self, conn: Any) -> None:
        self._oldest_first[conn] = None

    def remove(self, conn: Any) -> None:
        del self._oldest_first[conn]

    def popleft(self) -> None:
        self._oldest_first.popitem(last=False)


class AgentWorker(Worker):
    """gunicorn parses all requests and writes all answers. Any other request gets a thread, as in the base class."""

    def __init__(self, app: Any, *args: Any, **options: Any) -> None:
        super().__init__(app, *args, **options)
        self._application = app
        self.keepalived_conns = _IdleConnections()
        self._incomplete: dict[Any, float] = {}
        """The connections whose requests have begun to arrive, with their deadlines."""
        self._answers: list[_Answer] = []
        self._answers_lock = threading.Lock()
        self._arrivals = 0
        self._round_began = 0.0

    def accept(self, listener: Any) -> None:
        most = min(self.nr_conns + ACCEPTS, self.worker_connections)
        # Connections that are closed at once don't count, so that the queue gets shorter.
        for _ in range(BACKLOG):
            if self.nr_conns >= most:
                return
            before = self._arrivals
            super().accept(listener)
            if self._arrivals == before:
                return

    def enqueue_req(self, conn: Any) -> None:
        """Gunicorn calls this in its loop, for each connection that is new or has data."""
        self._arrivals += 1
        self._round_began = self._round_began or time.monotonic()
        try:
            data = self._receive(conn)
        except ParseException as error:
            self._in_thread(conn, partial(self._refuse_plain_http, conn, error))
        except OSError, EOFError:
            self._incomplete.pop(conn, None)
            self._close(conn)
        else:
            self._route(conn, data)

    def wait_for_and_dispatch_events(self, timeout: float) -> None:
        began = time.monotonic()
        self._round_began = 0.0
        super().wait_for_and_dispatch_events(min(timeout, BODY_WITHIN / 2) if self._incomplete else timeout)
        for conn in [conn for conn, deadline in self._incomplete.items() if deadline < began]:
            del self._incomplete[conn]
            self.poller.unregister(conn.sock)
            super().enqueue_req(conn)

    def _receive(self, conn: Any) -> bytes:
        """Return the bytes that have arrived, without waiting. Raises EOFError if the client has left."""
        if not conn.initialized:
            if self._certificate and is_overdue(conn.sock, self.sockets[0]):
                raise TimeoutError("the client has waited too long for its handshake")
            self.add_tls(conn)
            conn.init()
        conn.sock.setblocking(False)
        data: bytes = conn.parser.unreader.take_buffered()
        if isinstance(conn.sock, TlsConnection) and not conn.sock.poll():
            return data
        with suppress(BlockingIOError):
            while not data or _may_be_served(data):
                part = conn.sock.recv(LARGEST_REQUEST)
                if not part:
                    raise EOFError
                data += part
        return data

    def _route(self, conn: Any, data: bytes) -> None:
        if not data:
            self.finish_request(conn, _KEEP_OPEN)
            return
        size = _request_size(data)
        if size > len(data):
            conn.parser.unreader.unread(data)
            self._incomplete.setdefault(conn, time.monotonic() + BODY_WITHIN)
            self.poller.register(conn.sock, selectors.EVENT_READ, partial(self._on_more_data, conn))
            return
        self._incomplete.pop(conn, None)
        if size and self._serve(conn, data[:size]):
            conn.parser.unreader.unread(data[size:])
        else:
            conn.parser.unreader.unread(data)
            super().enqueue_req(conn)

    def _on_more_data(self, conn: Any, sock: Any) -> None:
        self.poller.unregister(sock)
        self.enqueue_req(conn)

    def _serve(self, conn: Any, data: bytes) -> bool:
        """Pass a request to the application. Returns False if it is invalid; a thread then answers with the error."""
        try:
            request = next(RequestParser(self.cfg, [data], conn.client))
            response, environ = wsgi.create(request, conn.sock, conn.client, conn.server, self.cfg)
        except ParseException, OSError, ValueError:
            return False
        if environ["PATH_INFO"] not in CALLS:
            return False
        prepare_environ(environ)
        environ[UNREAD_FOR] = time.monotonic() - self._round_began
        environ[SEND_LATER] = partial(self._send_later, conn, response)
        self._application(environ, response.start_response)
        return True

    def _send_later(self, conn: Any, response: Any, body: bytes) -> None:
        if self._ended.is_set():
            conn.close()
            return
        with self._answers_lock:
            self._answers.append(_Answer(conn, response, body))
            is_first = len(self._answers) == 1
        if is_first:
            self.method_queue.defer(self._send_answers)

    def _send_answers(self) -> None:
        with self._answers_lock:
            answers = self._answers
            self._answers = []
        for answer in answers:
            if not self.alive or len(self.keepalived_conns) >= self.max_keepalived:
                answer.response.force_close()
            if len(answer.body) > LARGEST_ANSWER and not self._ended.is_set():
                answer.conn.sock.setblocking(True)
                self._in_thread(answer.conn, partial(_send, answer))
            elif _send(answer):
                self.finish_request(answer.conn, _KEEP_OPEN)
            else:
                self._close(answer.conn)

    def _in_thread(self, conn: Any, work: Callable[[], bool]) -> None:
        """`work` returns whether the connection stays open. Otherwise it has closed it."""
        done = self.tpool.submit(work)
        done.add_done_callback(lambda _: self.method_queue.defer(self.finish_request, conn, done))

    def _refuse_plain_http(self, conn: Any, error: ParseException) -> bool:
        self.handle_error(None, conn.sock.plain, conn.client, error)
        util.close_graceful(conn.sock)
        return False

    def _close(self, conn: Any) -> None:
        self.nr_conns -= 1
        conn.close()


def _may_be_served(data: bytes) -> bool:
    return len(data) <= LARGEST_REQUEST and data.startswith(_REQUEST_LINES)


def _request_size(data: bytes) -> int:
    """Return the bytes of the request with which `data` begins, including its body; 0 if it needs a thread."""
    if not _may_be_served(data):
        return 0
    head, separator, _ = data.partition(b"\r\n\r\n")
    if not separator:
        return len(data) + 1
    head += separator
    length = _LENGTH.search(head)
    if not length or _NEEDS_THREAD.search(head):
        return 0
    size = len(head) + int(length[1])
    return size if size <= LARGEST_REQUEST else 0


def _send(answer: _Answer) -> bool:
    """Send an answer. Returns whether its connection stays open."""
    with suppress(OSError):
        send_whole(answer.response, answer.body)
        if not answer.response.should_close():
            return True
    answer.conn.close()
    return False
