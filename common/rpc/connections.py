"""The connections of an RPC client: keeps them open between calls, and spreads the calls over the providers."""

import logging
import ssl
import threading
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from common.clock import Clock
from common.domain.errors import Rejected, Unanswered, Unavailable
from common.domain.tracing import caller
from common.rpc.privacy import EXPOSED_ARGUMENT, SECRET_ARGUMENT, is_on_this_machine, is_private
from common.rpc.protocol import ProviderStopping, decode_response, dial, encode_request
from common.rpc.transport import ProtocolError, wrap_socket

MAX_IDLE_CONNECTIONS = 64
"""How many idle connections to keep per provider."""
MIN_BACKOFF, MAX_BACKOFF = 0.5, 15.0
"""Seconds for which a failed provider is used last. Doubled each time it fails again."""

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
        self._private = is_private(sock, private_networks)
        self._connection = wrap_socket(sock, io_timeout)

    @property
    def usable(self) -> bool:
        """Return False if the provider closed the connection or sent unexpected data."""
        try:
            return not (self._connection.closed or self._connection.has_input())
        except (EOFError, OSError):
            return False

    def call(self, method: str, arguments: dict[str, Any], timeout: float) -> Any:
        """Call a method and return its value. `timeout` is the time limit in seconds.

        Raises the provider's error, or Unanswered if there was no valid answer.
        """
        if not self._private and "value" in arguments.get(SECRET_ARGUMENT, ()):
            raise Rejected(
                f"the value was not sent to the task-manager at {self.address}, because RPC has no TLS. "
                "Set DTS_RPC_CA and DTS_RPC_CERTIFICATE, or DTS_PRIVATE_NETWORKS if nobody else can read that network; "
                "`dts docs secrets` explains it"
            )
        body = encode_request({**arguments, EXPOSED_ARGUMENT: True} if caller.get().exposed else arguments)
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

    def close(self) -> None:
        self._connection.close()


@dataclass(slots=True)
class _Provider:
    idle: list[ProviderConnection] = field(default_factory=list)
    busy: int = 0
    """The number of running calls."""
    doubted_until: float = 0.0
    doubt: float = MIN_BACKOFF
    answered_at: float = float("-inf")


class TryAnotherProvider(Exception):
    """Internal. A provider is unreachable, is stopping, or has not answered."""

    def __init__(self, error: Unavailable) -> None:
        self.error = error


class ConnectionPool:
    """Internal. Idle connections and recent failures of each provider. Thread-safe."""

    def __init__(self, dial: Callable[[str], ProviderConnection], timeout: float, clock: Clock) -> None:
        self._dial, self._within, self._clock = dial, timeout, clock
        self._lock = threading.Lock()
        self._known: defaultdict[str, _Provider] = defaultdict(_Provider)
        self._rotation = 0
        self._closed = False

    def connect(self, address: str) -> None:
        """Make sure that a connection to this provider is open. Raises Unavailable."""
        self._keep(self._borrow_connection(address))

    def connected_first(self, addresses: Sequence[str]) -> list[str]:
        """Put providers with open connections first, because one that can't be reached takes seconds."""
        with self._lock:
            return sorted(addresses, key=lambda address: not self._known[address].idle)

    def rank_providers(self, addresses: Sequence[str], *, prefer_local: bool) -> list[str]:
        """Sort providers by their running calls. Equal ones take turns, and those that failed recently come last."""
        now = self._clock.monotonic()
        with self._lock:
            self._rotation += 1
            first = self._rotation % max(1, len(addresses))
            known = {address: self._known[address] for address in [*addresses[first:], *addresses[:first]]}
            # Forget providers that left the registry and have no running calls.
            for address in [
                address for address, provider in self._known.items() if address not in known and not provider.busy
            ]:
                for line in self._known.pop(address).idle:
                    line.close()
        far = {address for address in known if not is_on_this_machine(address)} if prefer_local else ()
        return sorted(known, key=lambda one: (known[one].doubted_until > now, one in far, known[one].busy))

    def close(self) -> None:
        """Close all connections. Those in use are closed after their calls."""
        with self._lock:
            self._closed = True
            idle = [line for provider in self._known.values() for line in provider.idle]
            self._known.clear()
        for line in idle:
            line.close()

    def call(self, address: str, method: str, arguments: dict[str, Any]) -> Any:
        """Call one provider. Raises TryAnotherProvider if another provider should be tried."""
        with self._lock:
            self._known[address].busy += 1
        try:
            try:
                line = self._borrow_connection(address)
            except Unavailable as error:
                self._mark_suspect(address, error)
                raise TryAnotherProvider(error) from error
            return self._call_provider(line, method, arguments)
        finally:
            with self._lock:
                self._known[address].busy -= 1

    def _call_provider(self, line: ProviderConnection, method: str, arguments: dict[str, Any]) -> Any:
        healthy = False
        try:
            value = line.call(method, arguments, self._within)
            healthy = True
            return value
        except ProviderStopping as error:
            raise TryAnotherProvider(error) from error
        except Unanswered as error:
            # The provider or its store did not answer, so another provider may know more.
            self._mark_suspect(line.address, error)
            raise TryAnotherProvider(error) from error
        except Exception:
            # The provider itself works: it returned this error.
            healthy = True
            raise
        finally:
            self._release_connection(line) if healthy else line.close()

    def _borrow_connection(self, address: str) -> ProviderConnection:
        while True:
            with self._lock:
                idle = self._known[address].idle
                line = idle.pop() if idle else None
            if line is None:
                return self._dial(address)
            if line.usable:
                return line
            line.close()

    def _release_connection(self, line: ProviderConnection) -> None:
        with self._lock:
            provider = self._known[line.address]
            provider.doubt, provider.doubted_until = MIN_BACKOFF, 0.0
            provider.answered_at = self._clock.monotonic()
        self._keep(line)

    def _keep(self, line: ProviderConnection) -> None:
        with self._lock:
            provider = self._known[line.address]
            keep = not self._closed and len(provider.idle) < MAX_IDLE_CONNECTIONS
            if keep:
                provider.idle.append(line)
        if not keep:
            line.close()

    def _mark_suspect(self, address: str, error: Unavailable) -> None:
        with self._lock:
            provider = self._known[address]
            first = provider.doubt == MIN_BACKOFF
            provider.doubted_until = self._clock.monotonic() + provider.doubt
            provider.doubt = min(2 * provider.doubt, MAX_BACKOFF)
            stale: list[ProviderConnection] = []
            # A provider that answers other calls is only slow, and new connections would add to its load.
            if self._clock.monotonic() - provider.answered_at >= self._within:
                stale = provider.idle
                provider.idle = []
        for line in stale:
            line.close()
        if first:
            log.warning("%s; other providers are preferred for a while", error)
