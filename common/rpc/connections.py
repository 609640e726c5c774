"""The connections of an RPC client: keeps them open between calls, and spreads the calls over the providers."""

import logging
import ssl
import threading
from collections import defaultdict
from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from common.clock import Clock
from common.domain.errors import STORE_ERROR, Rejected, Unanswered, Unavailable, UnknownMethod
from common.domain.tracing import caller
from common.rpc.privacy import EXPOSED_ARGUMENT, SECRET_ARGUMENT, is_on_this_machine, is_private
from common.rpc.protocol import ProviderStopping, decode_response, dial, encode_request
from common.rpc.transport import ProtocolError, wrap_socket
from common.text.phrases import id_of

MAX_IDLE_CONNECTIONS = 64
"""How many idle connections to keep per provider."""
MIN_BACKOFF = 0.5
"""Seconds for which a failed provider is used last. Doubled each time it fails again, up to MAX_BACKOFF."""
MAX_BACKOFF = 15.0

log = logging.getLogger("dts.rpc")


class ProviderConnection(Protocol):
    """A connection to a provider, such as RpcConnection."""

    @property
    def address(self) -> str: ...
    @property
    def usable(self) -> bool: ...
    def call(self, method: str, arguments: dict[str, Any], timeout: float) -> Any: ...
    def close(self) -> None: ...


class RpcConnection:
    """A connection for one thread at a time. It connects when it is created, and may raise Unavailable then.

    Close it after it raised Unanswered.
    """

    def __init__(
        self,
        address: str,
        secret: str,
        service: str,
        io_timeout: float,
        tls: ssl.SSLContext | None = None,
        *,
        private_networks: tuple[str, ...] = (),
    ) -> None:
        self.address = address
        sock = dial(address, secret, service, tls)
        self._is_private = is_private(sock, private_networks)
        self._connection = wrap_socket(sock, io_timeout)

    @property
    def usable(self) -> bool:
        """Return False if the provider closed the connection or sent unexpected data."""
        try:
            return not (self._connection.closed or self._connection.has_input())
        except EOFError, OSError:
            return False

    def call(self, method: str, arguments: dict[str, Any], timeout: float) -> Any:
        """Call a method on the server and return its value.

        Raises the server's error, or Unanswered if no valid reply came within `timeout` seconds.
        """
        if not self._is_private:
            self._refuse_secret_value(arguments)
        if caller.get().exposed:
            # Tell the server that an earlier hop of this request could be read by others.
            arguments = {**arguments, EXPOSED_ARGUMENT: True}
        body = encode_request(arguments)
        try:
            response = self._connection.call(method, body, timeout)
        except TimeoutError as error:
            raise Unanswered(f"{self.address} has not answered {method} within {timeout:g} s") from error
        except (EOFError, OSError) as error:
            raise Unanswered(f"{self.address} closed the connection before it answered {method}") from error
        except ProtocolError as error:
            raise Unanswered(f"{self.address} broke the RPC protocol: {error}") from error
        except Exception as error:
            # rpyc raises these for invalid data.
            raise Unanswered(f"{self.address} sent an invalid answer: {error!r}") from error
        return decode_response(response, self.address)

    def _refuse_secret_value(self, arguments: dict[str, Any]) -> None:
        """Raise Rejected if the arguments contain the value of a secret."""
        if "value" in arguments.get(SECRET_ARGUMENT, ()):
            raise Rejected(
                f"the value was not sent to the task-manager at {self.address}, because RPC has no TLS. "
                "Set DTS_RPC_CA and DTS_RPC_CERTIFICATE, or DTS_PRIVATE_NETWORKS if nobody else can read that network; "
                "`dts docs secrets` explains it"
            )

    def close(self) -> None:
        self._connection.close()


@dataclass(slots=True)
class _Provider:
    idle: list[ProviderConnection] = field(default_factory=list)
    calls_in_flight: int = 0
    backoff_until: float = 0.0
    backoff: float = MIN_BACKOFF
    answered_at: float = float("-inf")


class TryAnotherProvider(Exception):
    """A provider is unreachable, is stopping, has not answered, lacks the method, or can't use its store."""

    def __init__(self, error: Unavailable, *, affects_all: bool = False) -> None:
        self.error = error
        self.affects_all = affects_all
        """Whether the store has failed for another provider too. More tries would only add to its load."""


def is_store_error(error: Unavailable) -> bool:
    """Return whether a provider has reported this error because its store has failed."""
    return id_of(str(error)) == STORE_ERROR


class ConnectionPool:
    """Idle connections and recent failures of each provider. Thread-safe."""

    def __init__(self, dial: Callable[[str], ProviderConnection], timeout: float, clock: Clock) -> None:
        self._dial = dial
        self._timeout = timeout
        self._clock = clock
        self._lock = threading.Lock()
        self._known: defaultdict[str, _Provider] = defaultdict(_Provider)
        self._store_errors: dict[str, dict[str, Unavailable]] = {}
        """The errors of the store since a method last succeeded, by method and address. A full store still reads."""
        self._rotation = 0
        self._closed = False

    def connect(self, address: str) -> None:
        """Make sure that a connection to this provider is open. Raises Unavailable."""
        connection = self._borrow_connection(address)
        self._keep_idle_or_close(connection)

    def connected_first(self, addresses: Sequence[str]) -> list[str]:
        """Put providers with open connections first, because one that can't be reached takes seconds."""
        with self._lock:
            return sorted(addresses, key=lambda address: not self._known[address].idle)

    def rank_providers(self, addresses: Sequence[str], *, prefer_local: bool) -> list[str]:
        """Sort the addresses of RPC servers (providers), best first. Equally good ones are used round-robin."""
        now = self._clock.monotonic()
        with self._lock:
            providers = {address: self._known[address] for address in self._rotate(addresses)}
            # `addresses` lists all registered servers, so any other server has left.
            self._forget_providers_except(providers)
        remote = {address for address in providers if not is_on_this_machine(address)} if prefer_local else ()

        def rank(address: str) -> tuple[bool, bool, int]:
            provider = providers[address]
            failed_recently = provider.backoff_until > now
            return failed_recently, address in remote, provider.calls_in_flight

        return sorted(providers, key=rank)

    def _rotate(self, addresses: Sequence[str]) -> list[str]:
        """Return the addresses, beginning one position later at each call. The caller holds the lock."""
        self._rotation += 1
        first = self._rotation % max(1, len(addresses))
        return [*addresses[first:], *addresses[:first]]

    def _forget_providers_except(self, registered: Container[str]) -> None:
        """Forget the providers that left the registry and have no running calls. The caller holds the lock."""
        for address, provider in list(self._known.items()):
            if address not in registered and not provider.calls_in_flight:
                del self._known[address]
                for connection in provider.idle:
                    connection.close()

    def close(self) -> None:
        """Close all connections. Those in use are closed after their calls."""
        with self._lock:
            self._closed = True
            idle = [connection for provider in self._known.values() for connection in provider.idle]
            self._known.clear()
        for connection in idle:
            connection.close()

    def call(self, address: str, method: str, arguments: dict[str, Any]) -> Any:
        """Call a method on the provider at this address, over a pooled connection.

        Raises TryAnotherProvider if another provider should be tried.
        """
        with self._lock:
            self._known[address].calls_in_flight += 1
        try:
            try:
                connection = self._borrow_connection(address)
            except Unavailable as error:
                self._mark_suspect(address, error)
                raise TryAnotherProvider(error) from error
            return self._call_provider(connection, method, arguments)
        finally:
            with self._lock:
                self._known[address].calls_in_flight -= 1

    def _call_provider(self, connection: ProviderConnection, method: str, arguments: dict[str, Any]) -> Any:
        """Make one call. Then return the connection to the pool, or close it if the provider has failed."""
        address = connection.address
        dispose: Callable[[ProviderConnection], None] | None = None
        try:
            value = connection.call(method, arguments, self._timeout)
            dispose = self._release_connection
            self._clear_store_errors(address, method)
            return value
        except ProviderStopping as error:
            raise TryAnotherProvider(error) from error
        except UnknownMethod as error:
            # During an upgrade, another provider may have the method already. This one still serves all others.
            dispose = self._release_connection
            raise TryAnotherProvider(error) from error
        except Unanswered as error:
            # The provider or its store did not answer, so another provider may know more.
            self._mark_suspect(address, error)
            raise self._record_failure(address, method, error) from error
        except Exception as error:
            if isinstance(error, Unavailable) and is_store_error(error):
                # Nothing was done, and perhaps only this provider has lost the store.
                dispose = self._keep_idle_or_close
                raise self._record_failure(address, method, error) from error
            # The provider itself works: it returned this error.
            dispose = self._release_connection
            raise
        finally:
            if dispose:
                dispose(connection)
            else:
                connection.close()

    def _record_failure(self, address: str, method: str, error: Unavailable) -> TryAnotherProvider:
        """Remember an error of the store, and return the exception for the failed call."""
        if not is_store_error(error):
            return TryAnotherProvider(error)
        with self._lock:
            errors = self._store_errors.setdefault(method, {})
            errors[address] = error
            return TryAnotherProvider(error, affects_all=len(errors) > 1)

    def _clear_store_errors(self, address: str, method: str) -> None:
        """Note that a method has succeeded. If it has failed at only one other provider, the fault is there."""
        with self._lock:
            errors = self._store_errors.pop(method, {})
        if len(errors) == 1 and address not in errors:
            failed_address, error = errors.popitem()
            # After an Unanswered, the provider is a suspect already.
            if not isinstance(error, Unanswered):
                self._mark_suspect(failed_address, error)

    def _borrow_connection(self, address: str) -> ProviderConnection:
        """Take an idle connection that still works out of the pool, or open a new one."""
        while True:
            with self._lock:
                idle = self._known[address].idle
                connection = idle.pop() if idle else None
            if connection is None:
                return self._dial(address)
            if connection.usable:
                return connection
            connection.close()

    def _release_connection(self, connection: ProviderConnection) -> None:
        """Return a connection to the pool after its provider has replied, and reset that provider's backoff."""
        with self._lock:
            provider = self._known[connection.address]
            provider.backoff = MIN_BACKOFF
            provider.backoff_until = 0.0
            provider.answered_at = self._clock.monotonic()
        self._keep_idle_or_close(connection)

    def _keep_idle_or_close(self, connection: ProviderConnection) -> None:
        """Add a connection to the idle ones, or close it if the pool is full or closed."""
        with self._lock:
            provider = self._known[connection.address]
            keep = not self._closed and len(provider.idle) < MAX_IDLE_CONNECTIONS
            if keep:
                provider.idle.append(connection)
        if not keep:
            connection.close()

    def _mark_suspect(self, address: str, error: Unavailable) -> None:
        """Use a failed provider last for a while. If it has replied to no call lately, close its idle connections."""
        with self._lock:
            provider = self._known[address]
            is_first_failure = provider.backoff == MIN_BACKOFF
            provider.backoff_until = self._clock.monotonic() + provider.backoff
            provider.backoff = min(2 * provider.backoff, MAX_BACKOFF)
            stale: list[ProviderConnection] = []
            # A provider that answers other calls is only slow, and new connections would add to its load.
            if self._clock.monotonic() - provider.answered_at >= self._timeout:
                stale = provider.idle
                provider.idle = []
        for connection in stale:
            connection.close()
        if is_first_failure:
            cause = f"at {address}, {error}" if is_store_error(error) else error
            log.warning("%s; other providers are preferred for a while", cause)
