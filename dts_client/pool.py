"""The connections to one API, direct or through the proxy in HTTPS_PROXY.

They use http.client, because loading urllib3 would add a quarter to the time of a command.
"""

import json
import os
import re
import selectors
import ssl
import weakref
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection, HTTPException, HTTPResponse
from typing import NamedTuple
from urllib.parse import quote, urlsplit

from dts_client.dialer import Dialer, detect_lost_link, peer_of
from dts_client.errors import BadSetting, NotConnected, Unanswered
from dts_client.interception import NO_SERVER, hooks
from dts_client.proxy import ascii_host, proxy_advice, proxy_to_server
from dts_client.strict_response import StrictResponse
from dts_client.tls import handshake_error, trusting

MOST_IDLE = 16
BLOCK = 262_144
DEAD_AFTER = 60
"""Seconds after which a request without a time limit gives up a machine that acknowledges nothing."""


class Request(NamedTuple):
    """A request to the API. Its path includes the query."""

    method: str
    path: str
    body: bytes | None
    headers: Mapping[str, str]


class Response(NamedTuple):
    """An answer of the API, or of a proxy in front of it."""

    status: int
    headers: Mapping[str, str]
    """The names are in lower case."""
    body: Iterator[bytes]
    """Its pieces as they arrive. Raises Unanswered if it breaks off."""


class Pool:
    """Thread-safe. `base` is a valid URL. Raises BadSetting.

    Plain HTTP uses HTTP_PROXY only with `plain_proxy`, because a proxy could read the token.
    """

    def __init__(
        self,
        base: str,
        context: ssl.SSLContext | None,
        connect_within: float,
        answer_within: float | None,
        *,
        plain_proxy: bool = False,
    ) -> None:
        url = urlsplit(base)
        secure = url.scheme == "https"
        usual_port = 443 if secure else 80
        self._base, self._prefix = without_login(base), url.path
        self._host = ascii_host(url.hostname or "").replace("%25", "%")
        self._port = usual_port if url.port is None else url.port
        self._context = (context or trusting()) if secure else None
        self.proxy = None
        if secure or plain_proxy:
            self.proxy = proxy_to_server(self._host, self._port, os.environ, scheme=url.scheme)
        # Only the resolver needs the last dot of a name, or the zone of an IPv6 address.
        name = self._host.removesuffix(".").partition("%")[0]
        self._name = f"[{name}]" if ":" in name else name
        host_header = self._name if self._port == usual_port else f"{self._name}:{self._port}"
        self._headers = {"Host": host_header, "User-Agent": "dts-client"}
        self._origin = ""
        if self.proxy and not secure:
            # Without a tunnel, the request itself tells the proxy where it goes.
            self._origin = f"http://{host_header}"
            self._headers.update(self.proxy.headers)
        self._connect_within, self._answer_within = connect_within, answer_within
        self._idle: list[HTTPConnection] = []
        self._dialer, self._peer = Dialer(), ""
        self.is_one_of_several = False
        self._pid = os.getpid()
        weakref.finalize(self, _close_all, self._idle)

    @property
    def has_choice(self) -> bool:
        """Whether there are other APIs. If not, it is better to wait for a link that is down."""
        return self.is_one_of_several or self._dialer.has_choice

    @contextmanager
    def request(self, request: Request, give_way_after: float | None = None) -> Iterator[Response]:
        """Send a request once. Raises NotConnected or Untrusted if nothing was sent, otherwise Unanswered.

        `give_way_after` is a shorter time limit in seconds, which applies only if there are other APIs.
        """
        path = quote(self._prefix + request.path, safe="%/?:@!$&'()*+,;=", errors="surrogatepass")
        if replacement := hooks.answer:
            document = replacement(request.method, path.partition("?")[0], request.headers, request.body)
            yield Response(200, {}, iter([json.dumps(document).encode()]))
            return
        if self._base == NO_SERVER:
            raise BadSetting("this client was created in the test mode and has no server; add the fixture `dts_tasks`")
        if hooks.before_sending:
            hooks.before_sending(self._base, request.headers)
        connection, complete = self._reuse() or self._connect(), False
        connection.sock.settimeout(give_way_after if give_way_after and self.has_choice else self._answer_within)

        def body(answer: HTTPResponse) -> Iterator[bytes]:
            nonlocal complete
            with self._unanswered():
                while piece := answer.read1(BLOCK):
                    yield piece
                if answer.length:
                    raise ConnectionError(f"the last {answer.length} bytes are missing")
            complete = True

        try:
            with self._unanswered():
                # A server that refuses a large body may answer and close before it has read all of it.
                with suppress(BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
                    headers = _merge_headers(self._headers, request.headers)
                    connection.request(request.method, self._origin + path, request.body, headers)
                answer = connection.getresponse()
            with closing(answer):
                yield Response(answer.status, {name.lower(): text for name, text in answer.getheaders()}, body(answer))
        finally:
            if complete and connection.sock and len(self._idle) < MOST_IDLE:
                self._idle.append(connection)
            else:
                connection.close()

    def close(self) -> None:
        """Close the connections that are not in use."""
        _close_all(self._idle)

    def failed(self) -> None:
        """If the host name has several IP addresses, use another one for the next request."""
        if self._dialer.has_choice:
            self._dialer.failed(self._peer)
            self.close()

    def _reuse(self) -> HTTPConnection | None:
        if self._pid != os.getpid():
            # The forks of a web server would read each other's answers.
            self.close()
            self._pid = os.getpid()
        for connection in _take_each(self._idle):
            with selectors.DefaultSelector() as selector:
                selector.register(connection.sock, selectors.EVENT_READ)
                # An idle connection is readable once the server has closed it.
                if not selector.select(0):
                    return connection
            connection.close()
        return None

    def _connect(self) -> HTTPConnection:
        if proxy := self.proxy:
            connection = HTTPConnection(proxy.host, proxy.port, self._connect_within)
            if self._context:
                connection.set_tunnel(self._name, self._port, {"Host": f"{self._name}:{self._port}", **proxy.headers})
        else:
            connection = HTTPConnection(self._host, self._port, self._connect_within)
        # It would connect again without TLS.
        connection.auto_open = 0
        try:
            self._dialer.connect(connection)
            self._peer = peer_of(connection.sock)
            if self._answer_within is None:
                detect_lost_link(connection.sock, within=DEAD_AFTER)
            elif self.has_choice:
                detect_lost_link(connection.sock)
            if self._context:
                connection.sock = self._context.wrap_socket(connection.sock, server_hostname=self._name.strip("[]"))
        except (OSError, HTTPException, UnicodeError) as error:
            connection.close()
            unreachable = NotConnected(f"can't reach the API at {self._base}: {self._why(error)}")
            # In early releases of Python 3.11, the traceback of a refused tunnel keeps its socket open.
            raise handshake_error(error, self._base) or unreachable from error.with_traceback(None)
        connection.response_class = StrictResponse
        return connection

    @contextmanager
    def _unanswered(self) -> Iterator[None]:
        try:
            yield
        except (OSError, HTTPException) as error:
            # After a reboot of the server, the idle connections are broken too, but look as if they were open.
            self.close()
            raise Unanswered(f"the API at {self._base} has not answered: {self._why(error)}") from error

    def _why(self, error: Exception) -> str:
        # Other errors may quote the bytes of a server that does not speak HTTP.
        text = (error.strerror or str(error)) if isinstance(error, OSError) else repr(error)[:200]
        return text + proxy_advice(self.proxy)


def without_login(url: str) -> str:
    """Remove user and password, for messages."""
    return re.sub(r"(://|^)\S*@", r"\1", url)


def _take_each(idle: list[HTTPConnection]) -> Iterator[HTTPConnection]:
    """Remove and yield connections, the last used one first. `pop` is atomic, so no two threads get the same one."""
    with suppress(IndexError):
        while True:
            yield idle.pop()


def _close_all(idle: list[HTTPConnection]) -> None:
    for connection in _take_each(idle):
        connection.close()


def _merge_headers(defaults: Mapping[str, str], given: Mapping[str, str]) -> dict[str, str]:
    """A given header replaces a default one, also if their names differ in case."""
    by_name = {name.lower(): (name, text) for name, text in (*defaults.items(), *given.items())}
    return dict(by_name.values())
