"""Connections to an address whose primary can change: a virtual IP, a DNS name or a managed service."""

import ssl
from typing import Any

from redis import Connection, ConnectionPool, UnixDomainSocketConnection, exceptions
from redis.connection import AbstractConnection

from common.redis_client.errors import find_error_rule
from common.redis_client.internals import TlsConnection

TLS_OPTIONS = {
    "ssl_include_verify_flags": [ssl.VERIFY_X509_PARTIAL_CHAIN],
    "ssl_exclude_verify_flags": [ssl.VERIFY_X509_STRICT],
}
"""The flags of `dts_client.tls.verify_like_curl`. Without a CA file, redis-py builds and caches the context."""


class ReconnectOnFailover(AbstractConnection):
    """Reconnects after the server has reported that it is not the primary any more.

    After a planned failover, the old primary keeps its connections and would refuse all writes on them.
    """

    _must_reconnect = False

    def on_connect_check_health(self, check_health: bool = True) -> None:
        """Perform the handshake. Proxies refuse it with their own messages, which get an error code here."""
        try:
            super().on_connect_check_health(check_health)
        except exceptions.ResponseError as error:
            if find_error_rule(error):
                raise
            # The text is dropped, because it may repeat the arguments of HELLO, with the password.
            if "SELECT" in str(error).upper():
                raise exceptions.ResponseError("NODATABASE it refuses the command SELECT") from None
            raise exceptions.ResponseError("NOPROTO it refuses the command HELLO") from None

    def read_response(self, *args: Any, **options: Any) -> Any:
        """Read a reply. If it says that the server is not the primary any more, reconnect before the next command."""
        try:
            return super().read_response(*args, **options)
        except exceptions.ResponseError as error:
            refusal = find_error_rule(error)
            if refusal is not None and refusal.moved:
                self._must_reconnect = True
                self.on_primary_lost()
            raise

    def on_primary_lost(self) -> None:
        """Called when the server is not the primary any more."""

    def send_packed_command(self, *args: Any, **options: Any) -> None:
        # Disconnect only now, because the other replies of a pipeline had to be read first.
        if self._must_reconnect:
            self._must_reconnect = False
            self.disconnect()  # type: ignore[no-untyped-call]
        super().send_packed_command(*args, **options)  # type: ignore[no-untyped-call]


class SentinelPool(ConnectionPool):
    """A pool whose primary is chosen by Sentinels. sentinel.py implements it."""


class _Plain(ReconnectOnFailover, Connection):
    pass


class _Secure(ReconnectOnFailover, TlsConnection):
    pass


class _Local(ReconnectOnFailover, UnixDomainSocketConnection):
    def activate_maint_notifications_handling_if_enabled(self, check_health: bool = True) -> None:
        """Do nothing. Maintenance notifications need a host, and redis-py 8.0.0 raises ValueError without one."""


def failover_connection(scheme: str) -> type[AbstractConnection]:
    """Return the connection class for redis://, rediss:// or unix://."""
    return {"redis": _Plain, "rediss": _Secure, "unix": _Local}[scheme]
