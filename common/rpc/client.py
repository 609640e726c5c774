"""The client side of RPC: finds the providers (servers) of a service, and calls any of them.

This is `connect` of stage4_api/tiny/api.py, but `RpcClient.call` tries the next provider if one fails.
"""

import logging
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from common.clock import Clock
from common.contracts import MemberInfo, Registry
from common.domain.errors import Unanswered, Unavailable
from common.rpc.connections import ConnectionPool, ProviderConnection, TryAnotherProvider, is_store_error
from common.rpc.providers import provider_addresses, provider_group

MAX_PROVIDERS_PER_CALL = 3

log = logging.getLogger("dts.rpc")


class NoProvider(Unavailable):
    """No provider of the service is known."""

    def __init__(self) -> None:
        super().__init__(
            "no task-manager is registered. If the server is starting, try again in a few seconds; "
            "otherwise check that a task-manager runs, and read its log"
        )


class Providers:
    """The last known addresses of a service. Thread-safe; never blocks.

    If the registry is unavailable or lists no provider, the last known ones are kept, because they may still answer.
    """

    def __init__(self, registry: Registry, service: str) -> None:
        self._service = service
        self._addresses: Sequence[str] = ()
        self._warned_of_none = False
        self._watch = registry.watch(provider_group(service), self._update_addresses)

    def __call__(self) -> Sequence[str]:
        return self._addresses

    def close(self) -> None:
        self._watch.close()

    def _update_addresses(self, members: Mapping[str, MemberInfo]) -> None:
        addresses = provider_addresses(members)
        if addresses:
            if set(addresses) != set(self._addresses):
                log.info("%s is served at %s", self._service, ", ".join(addresses))
            self._addresses = addresses
            self._warned_of_none = False
        elif self._addresses and not self._warned_of_none:
            self._warned_of_none = True
            log.warning("no provider of %s is registered; the last known ones are still used", self._service)


class RpcClient:
    """Calls methods of a service. Thread-safe: each call has its own connection.

    `providers` returns the current addresses, `dial` connects to one. The provider with the fewest running calls is
    used; equal ones are used round-robin, and those that failed recently come last.
    """

    def __init__(
        self,
        providers: Callable[[], Sequence[str]],
        dial: Callable[[str], ProviderConnection],
        timeout: float,
        clock: Clock,
        *,
        encrypted: bool = False,
    ) -> None:
        self._encrypted = encrypted
        self._providers = providers
        self._dial = dial
        self._timeout = timeout
        self._clock = clock
        self._pool = ConnectionPool(dial, timeout, clock)

    def call(self, method: str, arguments: dict[str, Any], *, repeatable: bool, private: bool = False) -> Any:
        """Call a method on one server after another, until one replies. Blocks for up to a few times the timeout.

        If a reply is lost (Unanswered), the call may have run, so it is only sent again if it is `repeatable`.
        A `private` call may carry a secret, so without TLS it prefers servers on this machine.
        Raises the server's error, Unavailable if no server can be reached, or Unanswered.
        """
        addresses = self._pool.rank_providers(self._providers(), prefer_local=private and not self._encrypted)
        last_error: Unavailable | None = None
        for address in addresses[:MAX_PROVIDERS_PER_CALL]:
            try:
                return self._pool.call(address, method, arguments)
            except TryAnotherProvider as failure:
                if isinstance(failure.error, Unanswered) and not repeatable:
                    raise failure.error from failure
                last_error = _error_to_report(last_error, failure.error)
                if failure.affects_all:
                    break
        raise last_error or NoProvider

    def addresses(self) -> Sequence[str]:
        """Return the addresses of the providers that it knows now."""
        return self._providers()

    def connect(self) -> None:
        """Make sure that a connection to some provider is open. Raises Unavailable if none can be made."""
        last_error: Unavailable | None = None
        for address in self._pool.connected_first(self._providers()):
            try:
                return self._pool.connect(address)
            except Unavailable as error:
                last_error = error
        raise last_error or NoProvider

    def close(self) -> None:
        """Close all connections. Those in use are closed after their calls."""
        self._pool.close()


def _error_to_report(earlier: Unavailable | None, later: Unavailable) -> Unavailable:
    """Choose between the errors of two providers for the same call."""
    if isinstance(earlier, Unanswered):
        # The caller must learn that the call may have run.
        return earlier
    if earlier and is_store_error(earlier) and not isinstance(later, Unanswered):
        # A provider that answers knows more about the cause than one that can't be reached.
        return earlier
    return later
