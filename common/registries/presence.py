"""A registration that is renewed until it is closed."""

import logging
from collections.abc import Callable
from typing import Protocol

from common.clock import Clock
from common.registries.periodic import PeriodicThread

log = logging.getLogger("dts.registry")


class RegistryEntry(Protocol):
    """The entry of a boot in a group on a server. Called by one thread."""

    def renew(self) -> float | None:
        """Renew or restore the entry. Returns until when it is valid, or None if a later boot has registered.

        Raises Unavailable.
        """
        ...

    def remove(self) -> None:
        """Remove the entry, unless it belongs to another boot. Raises Unavailable."""
        ...


class RenewedRegistration:
    """Renews a presence in intervals of `pace`. They are `slower` times as long until `proved_until` is first read."""

    def __init__(
        self, member: str, presence: RegistryEntry, pace: Callable[[], float], clock: Clock, slower: float = 1.0
    ) -> None:
        self._member, self._presence, self._pace, self._slower = member, presence, pace, slower
        self._proved_until = 0.0
        self.loop = PeriodicThread(f"registration of {member}", self._step, presence.remove, clock)

    @property
    def proved_until(self) -> float:
        if self._slower > 1:
            self._slower = 1.0
            self.loop.wake()
        return self._proved_until

    def close(self) -> None:
        self.loop.request_stop()
        self.loop.join()

    def _step(self) -> float:
        proved = self._presence.renew()
        self._proved_until = proved or 0.0
        if proved is None:
            log.warning("a later boot of %s has registered, so this one does not", self._member)
            self.loop.request_stop()
        return self._pace() * self._slower
