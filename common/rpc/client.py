"""The client side of RPC: finds the providers of a service, and calls any of them.

This is `connect` of stage4_api/tiny/api.py, but `RpcClient.call` tries the next provider if one fails.
"""

import logging
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from common.clock import Clock
from common.contracts import Info, Registry
from common.domain.errors import Unanswered, Unavailable
from common.rpc.connections import ConnectionPool, ProviderConnection, TryAnotherProvider
from common.rpc.providers import provider_addresses, provider_group

MAX_PROVIDERS_PER_CALL = 3
"""How many providers to try for one call."""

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
        self._logged = False
        self._watching = registry.watch(provider_group(service), self._changed)

    def __call__(self) -> Sequence[str]:
        return self._addresses

    def close(self) -> None:
        self._watching.close()

    def _changed(self, members: Mapping[str, Info]) -> None:
        found = provider_addresses(members)
        if found:
            if set(found) != set(self._addresses):
                log.info("%s is served at %s", self._service, ", ".join(found))
            self._addresses, self._logged = found, False
        elif self._addresses and not self._logged:
            self._logged = True
            log.warning("no provider of %s is registered; the last known ones are still used", self._service)


class RpcClient:
    """Calls methods of a service. Thread-safe: each call has its own connection.

    `providers` returns the current addresses, `dial` connects to one. The provider with the fewest running calls is
    used; equal ones take turns, and those that failed recently come last.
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
        self._providers, self._dial, self._timeout, self._clock = providers, dial, timeout, clock
        self._pool = ConnectionPool(dial, timeout, clock)

    def call(self, method: str, arguments: dict[str, Any], *, repeatable: bool, private: bool = False) -> Any:
        """Call a method and return its value. Blocks for up to a few times the time limit of a call.

        `repeatable`: whether the call can be repeated safely. If so, another provider is tried when an answer is lost.
        `private`: whether it may carry a secret. Unless `encrypted`, providers on this machine are then preferred.
        Raises the provider's error, Unavailable if no provider can be reached, or Unanswered.
        """
        last_error: Unavailable | None = None
        for address in self._pool.rank_providers(self._providers(), prefer_local=private and not self._encrypted)[
            :MAX_PROVIDERS_PER_CALL
        ]:
            try:
                return self._pool.call(address, method, arguments)
            except TryAnotherProvider as elsewhere:
                if isinstance(elsewhere.error, Unanswered) and not repeatable:
                    raise elsewhere.error from elsewhere
                # An earlier provider may have run the call, so this stays Unanswered even if the next one is
                # unavailable.
                if not isinstance(last_error, Unanswered):
                    last_error = elsewhere.error
        raise last_error or NoProvider

    def addresses(self) -> Sequence[str]:
        """Internal. Return the addresses of the providers that it knows now."""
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
