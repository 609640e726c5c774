"""ApiServer: serves the API with gunicorn's threaded worker. For more workers, start more processes.

The worker has a main loop that watches idle connections, and hands each one with a request to a thread of its pool. The
thread's result says what the loop does with the connection next: True keeps it open, False closes it, and gunicorn's
constant _DEFER lets it wait for its first request.

The reasons for this design are in docs/adr/0016-one-process-one-worker.md.
"""

import contextlib
import errno
import logging
import os
import queue
import select
import socket
import threading
import time
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from weakref import WeakSet

from flask import Flask
from gunicorn import util
from gunicorn.config import Config
from gunicorn.glogging import Logger
from gunicorn.http.errors import LimitRequestHeaders, LimitRequestLine, ParseException
from gunicorn.workers.gthread import _DEFER, ThreadWorker

from common.domain.errors import BadSetting
from common.process.service import Service, next_tick
from common.settings import Settings
from stage4_api.api.app import WAITING_REQUESTS_PER_THREAD, Api
from stage4_api.api.handling.problems import BY_STATUS, CONTENT_TYPE, INTERNAL, Problem, document
from stage4_api.api.handling.routes import encode_json
from stage4_api.api.security.access import listen_address
from stage4_api.api.serving.certificate import ServerCertificate
from stage4_api.api.serving.https import TlsConnection

log = logging.getLogger("dts.api")

SHUTDOWN_TIMEOUT = 5.0
"""How many seconds running requests get to finish when the server stops. Waiting requests are answered at once."""
RECEIVE_TIMEOUT = 30.0
"""The time limit for a request to arrive, in seconds from its first byte."""
SEND_TIMEOUT = 10.0
"""The time limit for a client to accept each part of an answer, in seconds."""
NEXT_REQUEST_TIMEOUT = 0.02
"""How many seconds a thread waits for the next request on its connection. That saves two switches between threads."""
SMALL_RESPONSE_BYTES = 16_384
"""Answers of up to so many bytes are sent together with their headers, so that the client wakes up only once."""
BACKLOG = 4096
MIN_CONNECTION_LIMIT = 2000
ACCEPT_RETRY_DELAY = 0.1
"""How many seconds to wait if no more connections can be opened."""


class ApiServer(Service):
    """Listens as soon as it is created, and serves requests from its first step on.

    Its constructor raises BadSetting.
    """

    name = "api"

    def __init__(self, app: Api, settings: Settings) -> None:
        self._app = app
        # Each waiting request keeps a thread, in addition to the threads of the requests that are being handled.
        self._threads = settings.api_threads * (1 + WAITING_REQUESTS_PER_THREAD) + app.more_threads
        self._keepalive = settings.api_keepalive
        self._certificate = ServerCertificate.of(settings)
        self._listener = listen(settings)
        self.host, self.port = self._listener.getsockname()[:2]
        self._worker: Worker | None = None
        self._thread: threading.Thread | None = None

    @property
    def url(self) -> str:
        """The server's address on this machine."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        scheme = "https" if self._certificate else "http"
        return f"{scheme}://{host}:{self.port}"

    def step(self) -> float:
        """Start the worker, or restart it if it has ended. Also reload the certificate if its files have changed."""
        if self._certificate:
            self._certificate.reload()
        if self._thread is None or not self._thread.is_alive():
            if self._thread:
                log.error("the worker ended unexpectedly; starting another one")
            self._start_worker()
        return next_tick(1.0)

    def _start_worker(self) -> None:
        """Create gunicorn's worker, and run its main loop in a thread of its own."""
        worker_class = self._app.worker_class or Worker
        self._worker = worker_class(
            self._app, self._listener, self._threads, SHUTDOWN_TIMEOUT, self._keepalive, certificate=self._certificate
        )
        self._thread = threading.Thread(target=self._worker.init_process, name="api-worker", daemon=True)
        self._thread.start()

    def leave(self) -> None:
        """Let clients switch to another API: /readyz fails, and connections are closed after each answer."""
        self._app.leave()
        if self._worker:
            self._worker.leave()

    def close(self) -> None:
        """Accept no more connections, and finish the running requests. Blocks for up to SHUTDOWN_TIMEOUT seconds."""
        self._app.stop()
        if self._worker and self._thread:
            self._worker.stop()
            self._thread.join(SHUTDOWN_TIMEOUT + 3)
        self._listener.close_connections()
        self._listener.close()


def listen(settings: Settings) -> Listener:
    """Listen at DTS_API_LISTEN. Raises BadSetting."""
    host, port = listen_address(settings)
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    listener = Listener(family, socket.SOCK_STREAM)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((host, port))
        listener.listen(BACKLOG)
    except OSError as error:
        listener.close()
        raise BadSetting(f"DTS_API_LISTEN: can't listen at {settings.api_listen}: {error.strerror}") from error
    return listener


class Listener(socket.socket):
    """Accepts connections, and remembers the open ones."""

    def __init__(self, family: int, kind: int) -> None:
        super().__init__(family, kind)
        self._open: WeakSet[Connection] = WeakSet()

    def accept(self) -> tuple[socket.socket, Any]:
        """Accept a client, and return its socket as a Connection, which enforces time limits."""
        accepted, address = super().accept()
        if accepted.family != socket.AF_UNIX:
            accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection = Connection(accepted.family, accepted.type, accepted.proto, accepted.detach())
        # Call the method of the base class, because Connection.setblocking does not change the socket itself.
        socket.socket.setblocking(connection, False)
        self._open.add(connection)
        return connection, address

    def close_connections(self) -> None:
        """Close all connections. Otherwise threads that wait for a client would keep the process from exiting."""
        for connection in list(self._open):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)


class Connection(socket.socket):
    """A connection with time limits. If the client is too slow, a call fails as if the client had closed the
    connection.

    The socket itself never blocks; this class waits only if the socket is not ready. With a usual blocking socket,
    Python checks before each call whether the socket is ready, and every such check can give the processor to another
    thread.
    """

    _timeout: float | None = 0.0
    """The timeout for reads, as in socket.settimeout."""
    _deadline = float("inf")
    """The monotonic time by which the current request must have arrived."""

    def setblocking(self, flag: bool, /) -> None:
        """Record whether `recv` and `sendall` may wait. The socket itself always stays non-blocking."""
        # The worker switches to blocking at the beginning of each request, which starts that request's time limit.
        if flag:
            self._timeout = None
            self._deadline = time.monotonic() + RECEIVE_TIMEOUT
        else:
            self._timeout = 0.0
            self._deadline = float("inf")

    def settimeout(self, value: float | None, /) -> None:
        # The caller has its own time limit.
        self._timeout = value
        self._deadline = float("inf")

    def gettimeout(self) -> float | None:
        return self._timeout

    def recv(self, bufsize: int, flags: int = 0, /) -> bytes:
        """Receive like a normal socket, but wait with `poll`, so that a whole request can have one deadline.

        `_timeout` has the meaning of `socket.settimeout`: 0 never waits, and a number waits for so many seconds. None,
        the blocking mode, waits until the request's deadline.
        """
        while True:
            try:
                return super().recv(bufsize, flags)
            except BlockingIOError:
                if self._timeout == 0.0:
                    raise
            if self._timeout is None:
                seconds_left = self._deadline - time.monotonic()
                if not _is_ready(self, select.POLLIN, seconds_left):
                    raise _client_too_slow()
            elif not _is_ready(self, select.POLLIN, self._timeout):
                raise TimeoutError("timed out")

    def sendall(self, data: Any, flags: int = 0, /) -> None:
        """Send all data. Raises if the client accepts nothing for SEND_TIMEOUT seconds."""
        unsent = memoryview(data)
        while unsent:
            try:
                sent = super().send(unsent, flags)
                unsent = unsent[sent:]
            except BlockingIOError:
                # The socket's buffer is full, so wait until the client has read some of it.
                may_wait = self._timeout != 0.0
                if not may_wait or not _is_ready(self, select.POLLOUT, SEND_TIMEOUT):
                    raise _client_too_slow() from None


def _is_ready(connection: socket.socket, event: int, seconds: float) -> bool:
    """Wait up to `seconds` for POLLIN or POLLOUT, and return whether the event has occurred."""
    poller = select.poll()
    poller.register(connection, event)
    if seconds == float("inf"):
        return bool(poller.poll())
    milliseconds = max(0.0, seconds) * 1000
    return bool(poller.poll(milliseconds))


def _client_too_slow() -> OSError:
    return ConnectionResetError(errno.ECONNRESET, "the client is too slow")


def _umask() -> int:
    """Return the umask of this process without changing it, or a strict one if it is unknown."""
    try:
        status = Path("/proc/self/status").read_bytes()
        after_label = status.partition(b"\nUmask:")[2]
        return int(after_label.split()[0], 8)
    except OSError, IndexError:
        return 0o077


class Worker(ThreadWorker):  # type: ignore[misc]  # gunicorn has no types
    """Serves the connections of a listener. `init_process` runs it in the calling thread, until `stop`."""

    def __init__(
        self,
        app: Flask,
        listener: socket.socket,
        threads: int,
        shutdown_timeout: float,
        keepalive: int,
        *,
        certificate: ServerCertificate | None = None,
    ) -> None:
        """Set up gunicorn's worker to serve `app` on `listener` in this process, without gunicorn's master process.

        An idle connection stays open for `keepalive` seconds. With a `certificate`, connections use TLS.
        """
        self._certificate = certificate
        config = Config()
        if certificate:
            # sendfile would write a file directly to the socket, without encrypting it.
            config.set("sendfile", False)
        config.set("threads", threads)
        # Stage 5 raises `more_connections` for the agents that connect through the API. A plain Flask app lacks it.
        config.set("worker_connections", max(MIN_CONNECTION_LIMIT, 2 * threads) + getattr(app, "more_connections", 0))
        config.set("keepalive", keepalive)
        # gunicorn switches the whole process to this umask for a moment. With its default, 0, a file that another
        # thread creates just then would be writable by everybody. So pass the umask that the process has anyway.
        config.set("umask", _umask())
        config.set("graceful_timeout", int(shutdown_timeout))
        # The zeros are the worker's age and timeout, which only matter under gunicorn's master process.
        super().__init__(0, os.getppid(), [listener], _WsgiAdapter(app), 0, config, _Logger(config))
        # Lets a lasting failure be logged only once.
        self._accept_is_failing = threading.Event()
        self._ended = threading.Event()

    def run(self) -> None:
        try:
            super().run()
        finally:
            self._ended.set()
            self._close_remaining_connections()

    def _close_remaining_connections(self) -> None:
        """Close the connections and files that gunicorn's main loop has left open when it ended."""
        # After a request, its thread hands the connection back to the loop, through `method_queue`. Nobody reads that
        # queue any more. So give the threads that are still running a stand-in, which closes their connections at once.
        callbacks: Any = self.method_queue
        self.method_queue: Any = _NoLoop()
        # Run the callbacks left in the old queue. Each closes its connection, or adds it to those closed below.
        with contextlib.suppress(queue.Empty):
            while True:
                callback = callbacks._queue.get_nowait()  # noqa: SLF001  gunicorn has no public method for it
                callback()
        for connection in (*self.pending_conns, *self.keepalived_conns):
            connection.close()
        self.tmp.close()
        # gunicorn leaves this pipe open, because its workers are processes that exit now.
        for end in self.PIPE:
            os.close(end)

    def leave(self) -> None:
        """Close each connection after its next answer. Can be called from any thread."""
        self.max_keepalived = 0

    def stop(self) -> None:
        """Accept no more requests, and end after the running ones. Can be called from any thread."""
        self.alive = False
        if self.booted:
            # Wake the loop, which may be waiting for an event.
            self.method_queue.defer(lambda: None)

    def init_signals(self) -> None:
        """Do nothing: the process handles signals itself."""

    def notify(self) -> None:
        """Do nothing: gunicorn's master process, the arbiter, is not used."""

    def is_parent_alive(self) -> bool:
        return True

    def accept(self, listener: Any) -> None:
        """Accept a new connection. If that fails, log it once and pause, instead of ending the worker."""
        try:
            super().accept(listener)
            self._accept_is_failing.clear()
        except OSError as error:
            # Probably there are no free file handles. Clients wait until some are closed.
            if not self._accept_is_failing.is_set():
                log.warning("can't accept connections now: %s", error.strerror)
            self._accept_is_failing.set()
            # Pause, because the client is still waiting, so the main loop would call this again at once.
            self._ended.wait(ACCEPT_RETRY_DELAY)

    def handle(self, conn: Any) -> Any:
        """Serve a connection's requests in this thread, for as long as they follow each other quickly.

        gunicorn calls this in a thread of its pool. The result tells its main loop what to do with the connection: keep
        it open (True), close it (False), or keep waiting for its first request (_DEFER).
        """
        while True:
            if self._certificate:
                outcome = self._handle_https(conn)
            else:
                outcome = super().handle(conn)  # serves one request
            stays_open = outcome is True
            if not (stays_open and self._wait_for_next_request(conn)):
                break
        must_close = outcome is not _DEFER and not outcome
        if must_close:
            # Close it in this thread, and not in the loop that all connections share, because the client can take long
            # to close its side.
            util.close_graceful(conn.sock)
        return outcome

    def _wait_for_next_request(self, conn: Any) -> bool:
        """Wait a moment for the connection's next request. Returns whether this thread should handle it right away.

        False hands the connection back to gunicorn's main loop. That happens at once if another connection may need
        this thread.
        """
        threads_are_scarce = self.nr_conns >= self.cfg.threads
        if not self.alive or threads_are_scarce:
            return False
        # If the next request was already read from the socket, polling the socket would miss it. The main loop checks
        # for such bytes, and handles that request.
        has_buffered_bytes = conn.parser.unreader.buf.getvalue()
        if has_buffered_bytes:
            return False
        return _is_ready(conn.sock, select.POLLIN, NEXT_REQUEST_TIMEOUT)

    def add_tls(self, conn: Any) -> None:
        """Put TLS on a new connection, if the server has a certificate."""
        if self._certificate and not isinstance(conn.sock, TlsConnection):
            conn.sock = TlsConnection(conn.sock, self._certificate.context, RECEIVE_TIMEOUT)
            # Keep gunicorn from waiting for data on the socket: TlsConnection may have read the request already.
            conn.data_ready = True

    def _handle_https(self, conn: Any) -> Any:
        """Serve the requests that have arrived on a TLS connection. Returns whether the connection stays open.

        `conn.sock.poll()` continues the handshake and decrypts, without waiting, and returns whether there is something
        to read. If a new connection has nothing yet, this returns _DEFER, so that a slow client occupies no thread.
        """
        self.add_tls(conn)
        try:
            if not conn.initialized and not conn.sock.poll():
                return _DEFER
            keep_alive = super().handle(conn)  # serves one request
            # TLS may have taken the next request out of the socket already, where the main loop would wait for it.
            while keep_alive and conn.sock.poll():
                keep_alive = super().handle(conn)
            return keep_alive
        except ParseException as error:
            # The client speaks plain HTTP, so it gets the error without encryption.
            self.handle_error(None, conn.sock.plain, conn.client, error)
        except OSError as error:
            log.debug("a TLS connection from %s failed: %s", conn.client[0], error)
        return False

    def handle_error(self, req: Any, client: Any, addr: Any, exc: Exception) -> None:
        """Send a problem document to the socket `client`, for an error that gunicorn has found, like a bad header."""
        status = _status_of(exc)
        kind = BY_STATUS.get(status, INTERNAL)
        if kind is INTERNAL:
            log.error("a request failed with an unexpected error", exc_info=exc)
            problem = Problem(kind, kind.title)
        else:
            problem = Problem(kind, str(exc))
        text = encode_json(document(problem, request_id=""))
        head = f"HTTP/1.1 {kind.status} {kind.code}\r\nConnection: close\r\nContent-Type: {CONTENT_TYPE}\r\n"
        try:
            client.sendall(f"{head}Content-Length: {len(text)}\r\n\r\n".encode() + text)
        except OSError as error:
            log.debug("the client closed the connection: %s", error)


def _status_of(error: Exception) -> int:
    if not isinstance(error, ParseException):
        return 500
    known = {LimitRequestLine: 414, LimitRequestHeaders: 431}
    return known.get(type(error), 400)


class _NoLoop:
    """Replaces the worker's queue of callbacks after its loop has ended, and closes the connections of late
    requests.
    """

    def defer(self, _callback: Any, *args: Any) -> None:
        # gunicorn passes the connection first. The call that only wakes the loop has no arguments.
        for connection in args[:1]:
            connection.close()


class _WsgiAdapter:
    """The application in the form that gunicorn's worker expects. It sends small responses in one system call."""

    def __init__(self, app: Flask) -> None:
        self._app = app

    def wsgi(self) -> Callable[..., Any]:
        return self._serve

    def _serve(self, environ: dict[str, Any], start_response: Any) -> Any:
        """Run the WSGI application. A small response is sent here, together with its headers, to save a system call."""
        prepare_environ(environ)
        body = self._app(environ, start_response)
        # `start_response` is a bound method of gunicorn's response object, which knows the length of the body.
        response = start_response.__self__
        is_small = 0 < (response.response_length or 0) <= SMALL_RESPONSE_BYTES
        if not is_small:
            return body
        try:
            send_whole(response, b"".join(body))
        finally:
            if hasattr(body, "close"):
                body.close()
        # The body is sent already, so nothing is left for gunicorn to send.
        return ()


def prepare_environ(environ: dict[str, Any]) -> None:
    """Complete the WSGI environment that gunicorn has made for a request."""
    environ["wsgi.input"] = _Body(environ["wsgi.input"])
    if isinstance(environ["gunicorn.socket"], TlsConnection):
        environ["wsgi.url_scheme"] = "https"


def send_whole(response: Any, body: bytes) -> None:
    """Send headers and body with one system call. gunicorn would use two."""
    parts: list[bytes] = []
    connection = response.sock
    # Collect what gunicorn would send.
    response.sock = SimpleNamespace(sendall=parts.append)
    response.write(body)
    response.sock = connection
    connection.sendall(b"".join(parts))


class _Body:
    """The body of a request, which raises ValueError where gunicorn would raise its own ParseException."""

    def __init__(self, body: Any) -> None:
        self._body = body

    def read(self, size: int = -1) -> bytes:
        """Read up to `size` bytes of the request's body. Raises ValueError if it is malformed."""
        try:
            return bytes(self._body.read(size))
        except ParseException as error:
            # Flask treats a ValueError as an incomplete body.
            raise ValueError(str(error)) from error


class _Logger(Logger):  # type: ignore[misc]  # gunicorn has no types
    """Sends gunicorn's messages to the log of dts. The application logs requests itself."""

    def setup(self, cfg: Config) -> None:
        self.error_log = logging.getLogger("dts.api.gunicorn")

    def access(self, resp: Any, req: Any, environ: Any, request_time: Any) -> None: ...
