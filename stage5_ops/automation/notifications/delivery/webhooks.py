"""Sends a webhook to an address that users chose. Checks the address to which it connects, and follows no redirect."""

import socket
import ssl
import string
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection, HTTPException, HTTPResponse
from time import monotonic, time
from typing import NamedTuple
from urllib.parse import quote, urlsplit

from dts_client.proxy import ascii_host
from dts_client.retry_after import seconds_to_wait
from dts_client.tls import trusting, with_cert_file_problem
from stage5_ops.automation.notifications.delivery.addresses import Network, is_address, is_allowed_address, is_loopback
from stage5_ops.automation.notifications.delivery.proxies import Proxies, Proxy
from stage5_ops.base.stored_errors import private_address_error

ANSWER_READ = 65_536
"""How many bytes of an answer are read."""
BY_NAME = "DTS_NOTIFY_PROXY_HOSTS lets the proxy look up the name"


class NotSent(Exception):
    """A notification was not accepted. The text says why, and contains no secret."""

    def __init__(self, why: str, *, final: bool = False, again_after: float = 0.0, answer: str = "") -> None:
        """`final`: more tries are useless. `again_after`: how many seconds the receiver asks to wait.

        `answer` is what the receiver answered, in a form that may be shown.
        """
        super().__init__(why)
        self.final, self.again_after, self.answer = final, again_after, answer


class InvalidMessage(NotSent):
    """The receiver has refused this message, and may accept others."""


class PrivateAddress(NotSent):
    """The settings don't allow the receiver's address."""


class Reply(NamedTuple):
    """The answer of a receiver."""

    status: int
    body: bytes
    again_after: float


def post(url: str, body: bytes, headers: Mapping[str, str], allowed: Sequence[Network], within: float) -> Reply:
    """Send a POST request without a proxy; see WebhookClient.post."""
    return WebhookClient(allowed, Proxies({}), within).post(url, body, headers, time())


class WebhookClient:
    """Sends requests to public addresses and allowed networks, directly or through a proxy. Thread-safe."""

    def __init__(self, allowed: Sequence[Network], proxies: Proxies, within: float) -> None:
        self._allowed, self._proxies, self._within = allowed, proxies, within

    def post(self, url: str, body: bytes, headers: Mapping[str, str], now: float) -> Reply:
        """Send a request and return the answer. Blocks for at most about `within` seconds. Raises NotSent."""
        return self._exchange(url, body, headers, now)

    def get(self, url: str, headers: Mapping[str, str]) -> Reply:
        """Like `post`, with a GET request."""
        return self._exchange(url, None, headers, time())

    def private_address(self, url: str, *, look_up: bool) -> str:
        """Return the error if the URL has no address that is allowed, or ''. Without `look_up`, host names pass."""
        parts = urlsplit(url)
        try:
            host = ascii_host(parts.hostname or "")
            if host and (look_up or is_loopback(host) or is_address(host)):
                self._route(parts.scheme, host, parts.port or (443 if parts.scheme == "https" else 80))
        except PrivateAddress as error:
            return str(error)
        except NotSent, OSError, ValueError:
            # A name that is unknown now may be known later.
            pass
        return ""

    def reach(self, url: str) -> None:
        """Connect to the URL's host or its proxy, and send nothing. Raises NotSent, OSError or ValueError."""
        parts, end = urlsplit(url), monotonic() + self._within
        port = parts.port or (443 if parts.scheme == "https" else 80)
        proxy, addresses = self._route(parts.scheme, ascii_host(parts.hostname or ""), port)
        (_to_proxy(proxy, end) if proxy else _connect(addresses, port, end)).close()

    def _exchange(self, url: str, body: bytes | None, headers: Mapping[str, str], now: float) -> Reply:
        end = monotonic() + self._within
        try:
            with self._request(url, body, headers, end) as answer:
                wait = seconds_to_wait(answer.getheader("Retry-After", ""), now=now)
                return Reply(answer.status, answer.read(ANSWER_READ), wait or 0.0)
        except (OSError, HTTPException, ValueError) as error:
            if monotonic() >= end or isinstance(error, TimeoutError):
                raise NotSent(f"no answer within {self._within:g} s") from error
            raise NotSent(_reason(error)) from error

    @contextmanager
    def _request(self, url: str, body: bytes | None, headers: Mapping[str, str], end: float) -> Iterator[HTTPResponse]:
        parts = urlsplit(url)
        if parts.scheme not in ("http", "https"):
            raise NotSent(f"this task-manager can't send to {parts.scheme}: URLs", final=True)
        host, secure = ascii_host(parts.hostname or ""), parts.scheme == "https"
        port, authority = parts.port or (443 if secure else 80), _authority(host, parts.port)
        path = quote((parts.path or "/") + (f"?{parts.query}" if parts.query else ""), safe=string.punctuation)
        proxy, addresses = self._route(parts.scheme, host, port)
        line = _to_proxy(proxy, end) if proxy else _connect(addresses, port, end)
        with closing(line), _cut_at(end, line), closing(HTTPConnection(host, port)) as connection:
            # A proxy reads a plain request itself, and so needs its host. Only a tunnel leads to a checked address.
            forwarded = proxy is not None and not secure and addresses == [host]
            if proxy and forwarded:
                path, headers = f"http://{authority}{path}", {**headers, **proxy.headers}
            elif proxy:
                _tunnel(line, proxy, _authority(addresses[0], port), by_name=addresses == [host])
            connection.sock = trusting().wrap_socket(line, server_hostname=host) if secure else line
            connection.request("GET" if body is None else "POST", path, body, {"Host": authority, **headers})
            with connection.getresponse() as answer:
                yield answer

    def _route(self, scheme: str, host: str, port: int) -> tuple[Proxy | None, list[str]]:
        """Return the proxy, if any, and where to connect: checked addresses, so that no name is resolved twice."""
        try:
            proxy = self._proxies.proxy_for(scheme, host, port)
        except ValueError as error:
            raise NotSent(str(error)) from None
        if proxy and self._proxies.may_look_up(host):
            return proxy, [host]
        try:
            known = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
        except socket.gaierror:
            raise NotSent(f"its host name is unknown{f' on this machine; {BY_NAME}' if proxy else ''}") from None
        public = [
            address
            for address in dict.fromkeys(str(entry[4][0]) for entry in known)
            if is_allowed_address(address, self._allowed)
        ]
        if not public:
            raise PrivateAddress(private_address_error(host))
        # A proxy gets only the first, and many proxies have no IPv6.
        return proxy, sorted(public, key=lambda address: ":" in address) if proxy else public


def _authority(host: str, port: int | None) -> str:
    return (f"[{host}]" if ":" in host else host) + (f":{port}" if port else "")


def _connect(addresses: Sequence[str], port: int, end: float) -> socket.socket:
    """Connect to the first address that answers."""
    last_error: OSError | None = None
    for address in addresses:
        try:
            return socket.create_connection((address, port), max(0.1, end - monotonic()))
        except OSError as error:
            last_error = error
    raise last_error or OSError("no address")


def _to_proxy(proxy: Proxy, end: float) -> socket.socket:
    try:
        return _connect([proxy.host], proxy.port, end)
    except OSError as error:
        raise NotSent(f"the proxy in {proxy.variable} can't be reached: {_reason(error)}") from error


def _tunnel(line: socket.socket, proxy: Proxy, target: str, *, by_name: bool) -> None:
    headers = "".join(f"{name}: {value}\r\n" for name, value in {"Host": target, **proxy.headers}.items())
    line.sendall(f"CONNECT {target} HTTP/1.1\r\n{headers}\r\n".encode())
    with HTTPResponse(line, method="CONNECT") as answer:
        answer.begin()
    if answer.status in (401, 407):
        raise NotSent(f"the proxy answered {answer.status}: check the user and the password in {proxy.variable}")
    if answer.status // 100 != 2:
        raise NotSent(f"the proxy answered {answer.status} for {target}{'' if by_name else f'; {BY_NAME}'}")


@contextmanager
def _cut_at(end: float, line: socket.socket) -> Iterator[None]:
    """End the connection at this time. A limit for each read is not enough: a receiver could send one byte a second."""
    # A duplicate, because TLS takes over the socket itself.
    with line.dup() as duplicate:
        guard = threading.Timer(max(0.0, end - monotonic()), _cut, [duplicate])
        guard.daemon = True
        guard.start()
        try:
            yield
        finally:
            guard.cancel()


def _cut(line: socket.socket) -> None:
    with suppress(OSError):
        line.shutdown(socket.SHUT_RDWR)


def _reason(error: Exception) -> str:
    if isinstance(error, socket.gaierror):
        return "its host name is unknown"
    if isinstance(error, ssl.SSLCertVerificationError):
        return with_cert_file_problem(f"its certificate is not valid: {error.verify_message}", error)
    if isinstance(error, OSError) and error.strerror:
        return error.strerror.lower()
    return "it closed the connection" if isinstance(error, HTTPException) else f"it can't be reached: {error}"[:200]
