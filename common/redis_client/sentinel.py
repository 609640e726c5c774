"""Redis with Sentinels: asks them for the current master, and again when it may have changed.

    redis+sentinel://[user:password@]host1:26379,host2:26379,host3:26379/<service>[/<db>][?sentinel_password=…]

https://redis.io/docs/latest/develop/reference/sentinel-clients/
"""

import ssl
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import unquote, urlsplit

from redis import Connection, Redis, exceptions
from redis.backoff import NoBackoff
from redis.connection import parse_url
from redis.retry import Retry

from common.redis_client.errors import ANNOUNCED
from common.redis_client.failover import TLS_OPTIONS as TLS_OPTIONS  # noqa: PLC0414
from common.redis_client.failover import ReconnectOnFailover, SentinelPool
from common.redis_client.internals import TlsConnection

SCHEMES = ("redis+sentinel", "rediss+sentinel")
PORT = 26379

ANSWER_WITHIN = 0.5
"""The time limit for an answer, in seconds. After that, the next Sentinel is asked."""
POLL_INTERVAL = 1.0
"""Seconds between two checks of the master. They are needed because a frozen master closes no connections."""
SKIP_FOR = 5.0
"""For how many seconds a Sentinel is skipped after it did not answer, if another one answers."""

_NAME_MISMATCHES = (62, 64)
"""OpenSSL's codes for a certificate that is for another host name, and for another IP address."""

Address = tuple[str, int]


@dataclass(frozen=True, slots=True)
class SentinelUrl:
    """The parts of such a URL."""

    sentinels: Sequence[Address]
    service: str
    tls: bool
    options: Mapping[str, Any]
    """Options for connections to the master."""
    asking: Mapping[str, Any]
    """Options for connections to the Sentinels."""


def parse_sentinel_url(url: str) -> SentinelUrl:
    """Parse a URL. Raises ValueError, whose message has no password."""
    parts = urlsplit(url)
    login, _, hosts = parts.netloc.rpartition("@")
    service, _, db = parts.path.strip("/").partition("/")
    if not service:
        raise ValueError("it has no service name; write it like redis+sentinel://host1:26379,host2:26379/mymaster")
    if db and not db.isdigit():
        raise ValueError("the database after the service name is not a number")
    tls = parts.scheme == SCHEMES[1]
    plain = f"{'rediss' if tls else 'redis'}://{login and login + '@'}master/{db}?{parts.query}"
    options: dict[str, Any] = parse_url(plain)  # type: ignore[no-untyped-call]
    asking = {name: options.pop(f"sentinel_{name}", None) for name in ("username", "password")}
    for name in ("host", "connection_class"):
        options.pop(name, None)
    secure = {name: value for name, value in options.items() if name.startswith("ssl_")}
    return SentinelUrl(
        [_address(host) for host in hosts.split(",")],
        unquote(service),
        tls,
        options,
        {**{name: value for name, value in asking.items() if value}, **({"ssl": True, **secure} if tls else {})},
    )


def _address(text: str) -> Address:
    parts = urlsplit(f"//{text.strip()}")
    if not parts.hostname:
        raise ValueError("one of its Sentinels has no host name")
    return parts.hostname, parts.port or PORT


def sentinel_pool(url: str, options: Mapping[str, Any]) -> MasterPool:
    """Return a pool of connections to the master for such a URL. Raises ValueError."""
    found = parse_sentinel_url(url)
    secure = TLS_OPTIONS if found.tls else {}
    master = MasterLocator(found.service, found.sentinels, found.asking)
    return MasterPool(master, tls=found.tls, **{**secure, **options, **found.options})


class MasterLocator:
    """Finds the master of `service` by asking the Sentinels. Thread-safe."""

    def __init__(self, service: str, sentinels: Sequence[Address], options: Mapping[str, Any]) -> None:
        """`options` are for connections to the Sentinels."""
        self._service = service
        self._sentinels = [_Sentinel(host, port, options) for host, port in sentinels]
        self._lock = threading.Lock()
        self._known: Address | None = None
        self._look_at = 0.0
        self._turn = 0
        self.epoch = 0
        """The number of the failover that chose the known master."""

    def address(self) -> Address:
        """Return the master's address. Raises ConnectionError if no Sentinel knows a live one."""
        with self._lock:
            if self._known is None or time.monotonic() >= self._look_at:
                self._known = self._by_all()
                self._look_at = time.monotonic() + POLL_INTERVAL
            return self._known

    def moved(self) -> bool:
        """Return whether the master has changed since the last check. Sends a request from time to time."""
        if time.monotonic() < self._look_at or not self._lock.acquire(blocking=False):
            return False
        try:
            before = self._known
            self._turn += 1
            reported = self._sentinels[self._turn % len(self._sentinels)].ask(self._service)
            if reported is not None and reported.address != before:
                # A single Sentinel may have old data.
                self._known = self._by_all()
            self._look_at = time.monotonic() + POLL_INTERVAL
            return self._known != before
        except exceptions.ConnectionError:
            return False
        finally:
            self._lock.release()

    def is_at(self, address: Address) -> bool:
        """Return whether this is the last known address. Sends nothing."""
        return address == self._known

    def doubt(self) -> None:
        """Ask again before the next connection, because the server was not the master."""
        self._look_at = 0.0

    def close(self) -> None:
        for sentinel in self._sentinels:
            sentinel.close()

    def _by_all(self) -> Address:
        """Return the answer with the newest failover, because an isolated one still names the old master."""
        now = time.monotonic()
        healthy = [sentinel for sentinel in self._sentinels if sentinel.doubted_until <= now]
        reported = [sentinel.ask(self._service) for sentinel in healthy]
        if not any(reported):
            reported = [sentinel.ask(self._service) for sentinel in self._sentinels if sentinel not in healthy]
        best = max((answer for answer in reported if answer), key=lambda one: one.epoch, default=None)
        if best is None:
            why = "; ".join(f"{sentinel.where}: {sentinel.trouble}" for sentinel in self._sentinels)
            raise exceptions.ConnectionError(f"connecting to the master {self._service!r}: {why}")
        self.epoch = best.epoch
        return best.address


@dataclass(frozen=True, slots=True)
class _MasterInfo:
    address: Address
    epoch: int
    """The number of the newest failover that the Sentinel knows."""


def sentinel_client(host: str, port: int, options: Mapping[str, Any]) -> Redis:
    """Return a client for one Sentinel, with a short time limit and no retries."""
    options = {"socket_timeout": ANSWER_WITHIN, "socket_connect_timeout": ANSWER_WITHIN, **TLS_OPTIONS, **options}
    client = Redis(host, port, retry=Retry(NoBackoff(), 0), decode_responses=True, **options)
    if options.get("ssl"):
        client.connection_pool.connection_class = TlsConnection
    return client


class _Sentinel:
    def __init__(self, host: str, port: int, options: Mapping[str, Any]) -> None:
        self.where, self.trouble, self.doubted_until = f"{host}:{port}", "was not asked", 0.0
        self._client = sentinel_client(host, port, options)

    def ask(self, service: str) -> _MasterInfo | None:
        """Return the master's address, or None if the Sentinel does not answer or considers the master down."""
        try:
            reported = self._client.execute_command("SENTINEL MASTER", service)  # type: ignore[no-untyped-call]
        except (exceptions.ConnectionError, exceptions.TimeoutError) as error:
            self.trouble, self.doubted_until = _cause(str(error), service), time.monotonic() + SKIP_FOR
            return None
        except exceptions.ResponseError as error:
            self.trouble = _cause(str(error), service)
            return None
        self.doubted_until = 0.0
        flags = str(reported["flags"])
        if "o_down" in flags or "master" not in flags:
            self.trouble = "the master is down, and no new one is elected yet"
            return None
        if "s_down" in flags:
            # No quorum agrees, so the master may be healthy.
            self.trouble = f"this Sentinel can't reach the master at {reported['ip']}:{reported['port']}"
            return None
        # At the end of a failover, its leader reports the new epoch with the old address.
        early = reported.get("failover-state") in ("reconf_slaves", "update_config")
        return _MasterInfo((str(reported["ip"]), int(reported["port"])), int(reported["config-epoch"]) - early)

    def close(self) -> None:
        self._client.close()


def _cause(words: str, service: str) -> str:
    """Explain the error of a Sentinel that did not name the master."""
    if "No such master" in words:
        return f"it has no master named {service!r}; correct the name after the hosts in DTS_REDIS_URL"
    if "HELLO" in words or "username-password" in words:
        return f"check DTS_REDIS_SENTINEL_USER and DTS_REDIS_SENTINEL_PASSWORD: {words}"
    return words


class MasterPool(SentinelPool):
    """A pool of connections to the current master. Idle connections to an old one are closed."""

    def __init__(self, master: MasterLocator, *, tls: bool, **options: Any) -> None:
        self.master = master
        kind = _SecureMasterConnection if tls else _MasterConnection
        super().__init__(connection_class=kind, master=master, redis_connect_func=_log_in_to_master, **options)

    def get_connection(self, *args: Any, **options: Any) -> Any:
        if self.master.moved():
            self.disconnect(inuse_connections=False)
        connection: Any = super().get_connection(*args, **options)
        if not self.master.is_at((connection.host, connection.port)):
            # It was in use when the master moved. The pool connects it again.
            connection.disconnect()
            self.release(connection)
            return super().get_connection(*args, **options)
        return connection

    def doubt(self) -> None:
        """Close all idle connections, because the server may not be the master any more."""
        self.master.doubt()
        self.disconnect(inuse_connections=False)

    def close(self) -> None:
        super().close()
        self.master.close()


class _ToMaster(ReconnectOnFailover, Connection):
    """A connection that asks for the master's address each time it connects."""

    def __init__(self, *, master: MasterLocator, **options: Any) -> None:
        self._master = master
        super().__init__(**options)  # type: ignore[no-untyped-call]

    def connect_check_health(self, check_health: bool = True, retry_socket_connect: bool = True) -> None:
        """Make one try to connect. redis-py's own retries here would keep the address, so only the caller retries."""
        if self.is_connected:
            return
        self.host, self.port = self._master.address()
        self.epoch = self._master.epoch
        try:
            super().connect_check_health(check_health, retry_socket_connect=False)
        except (exceptions.ConnectionError, exceptions.TimeoutError) as error:
            socket_error = error.__context__
            if isinstance(socket_error, OSError):
                self._master.doubt()
            if isinstance(socket_error, ssl.SSLCertVerificationError) and socket_error.verify_code in _NAME_MISMATCHES:
                raise exceptions.ConnectionError(f"connecting to {self.host}, {ANNOUNCED}: {socket_error}") from error
            raise

    def on_primary_lost(self) -> None:
        self._master.doubt()


class _MasterConnection(_ToMaster):
    pass


class _SecureMasterConnection(_ToMaster, TlsConnection):
    pass


def _log_in_to_master(connection: _ToMaster) -> None:
    """Log in, and disconnect if the server is not a master: a Sentinel may name one that has just become a replica.

    A replica would answer with old data.
    """
    connection.on_connect()  # type: ignore[no-untyped-call]
    connection.send_command("ROLE")  # type: ignore[no-untyped-call]
    role = connection.read_response()[0]
    if role not in ("master", b"master"):
        connection.on_primary_lost()
        raise exceptions.ConnectionError(f"connecting to {connection.host}:{connection.port}: it is not the master now")
