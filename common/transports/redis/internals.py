"""What dts needs of the private parts of redis-py.

No other file uses them. tests/house/test_private_parts.py lists them.
"""

import socket
from collections.abc import Callable
from typing import Any, TypeVar

from redis import Connection, SSLConnection
from redis.retry import Retry

from common.transports.redis.errors import was_certainly_not_executed
from common.transports.tls import connection_context

T = TypeVar("T")


def socket_of(connection: object) -> socket.socket | None:
    """Return the socket of a connection. Returns None if it is not connected, or is only simulated."""
    sock = getattr(connection, "_sock", None)
    return sock if isinstance(sock, socket.socket) else None


class OpenSocketHook(Connection):
    """A connection whose subclasses can override `open_socket`, which runs each time it connects."""

    def open_socket(self) -> Any:
        """Return a socket that is connected to `host` and `port`. Raises OSError."""
        return super()._connect()  # type: ignore[no-untyped-call]

    def _connect(self) -> Any:
        return self.open_socket()


class TlsConnection(SSLConnection):
    """A connection that trusts only its CA file, if it has one. redis-py would also trust this machine's CAs."""

    def _wrap_socket_with_ssl(self, sock: socket.socket) -> Any:
        # Only redis-py can make the OCSP checks that a URL may ask for.
        if not self.ca_certs or self.ssl_validate_ocsp or self.ssl_validate_ocsp_stapled:
            return super()._wrap_socket_with_ssl(sock)  # type: ignore[no-untyped-call]
        context = connection_context(self.ca_certs, "DTS_REDIS_CA")
        if self.ca_path or self.ca_data:
            context.load_verify_locations(capath=self.ca_path, cadata=self.ca_data)
        context.check_hostname = self.check_hostname
        context.verify_mode = self.cert_reqs
        for flag in self.ssl_include_verify_flags or ():
            context.verify_flags |= flag
        if self.certfile:
            context.load_cert_chain(self.certfile, self.keyfile, self.certificate_password)
        if self.ssl_min_version:
            context.minimum_version = self.ssl_min_version
        if self.ssl_ciphers:
            context.set_ciphers(self.ssl_ciphers)
        return context.wrap_socket(sock, server_hostname=self.host)


class FirstErrorRetry(Retry):
    """If all tries fail, raises the error of the first one that may have been carried out, if there is one."""

    def call_with_retry(self, do: Callable[[], T], *args: Any, **kwargs: Any) -> T:
        """Call `do` with retries. If all fail, prefer the first error after which the command may have been executed.

        A later error, like a refused connection, would wrongly suggest that nothing was done.
        """
        ambiguous_errors: list[Exception] = []

        def try_and_record_error() -> T:
            try:
                return do()
            except self._supported_errors as error:
                if not was_certainly_not_executed(error):
                    ambiguous_errors.append(error)
                raise

        try:
            return super().call_with_retry(try_and_record_error, *args, **kwargs)
        except self._supported_errors as last_error:
            if ambiguous_errors and last_error is not ambiguous_errors[0]:
                raise ambiguous_errors[0] from last_error
            raise


def on_invalidation(connection: Any, note: Callable[[list[str]], None]) -> None:
    """Let `read_response` call `note` with the keys in each message of CLIENT TRACKING, which it drops otherwise."""
    # Such a message is ["invalidate", keys]. After a flush, the keys are None.
    connection._parser.set_invalidation_push_handler(lambda message: note(message[1] or []))  # noqa: SLF001
