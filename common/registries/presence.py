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
    """Renews a member's entry periodically. The interval is longer until `proved_until` is first read."""

    def __init__(
        self, member: str, presence: RegistryEntry, pace: Callable[[], float], clock: Clock, slower: float = 1.0
    ) -> None:
        self._member = member
        self._entry = presence
        self._renewal_interval = pace
        self._interval_factor = slower
        self._proved_until = 0.0
        self.loop = PeriodicThread(f"registration of {member}", self._step, presence.remove, clock)

    @property
    def proved_until(self) -> float:
        """The monotonic time until which others certainly see the member; 0.0 if that is unknown."""
        if self._interval_factor > 1:
            # Somebody depends on this time, so renew now, and at the full rate from now on.
            self._interval_factor = 1.0
            self.loop.wake()
        return self._proved_until

    def close(self) -> None:
        self.loop.request_stop()
        self.loop.join()

    def _step(self) -> float:
        """Renew the entry, or stop if a later boot has replaced it. Returns the seconds until the next renewal."""
        valid_until = self._entry.renew()
        self._proved_until = valid_until or 0.0
        if valid_until is None:
            log.warning("a later boot of %s has registered, so this one does not", self._member)
            self.loop.request_stop()
        return self._renewal_interval() * self._interval_factor
