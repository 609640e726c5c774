"""A registration that is renewed until it is closed."""

import logging
from collections.abc import Callable
from typing import Protocol

from common.clock import Clock
from common.registries.base.periodic import PeriodicThread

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
    """Keeps a member in the registry, by renewing its entry in a background thread."""

    def __init__(
        self,
        member: str,
        entry: RegistryEntry,
        renewal_interval: Callable[[], float],
        clock: Clock,
        lazy_renewal_factor: float = 1.0,
    ) -> None:
        """Prepare the thread that renews the member's entry in the registry.

        To save requests, the renewal interval is multiplied by `lazy_renewal_factor` until `proved_until` is read.
        """
        self._member = member
        self._entry = entry
        self._renewal_interval = renewal_interval
        self._lazy_renewal_factor = lazy_renewal_factor
        self._entry_valid_until = 0.0
        self.loop = PeriodicThread(f"registration of {member}", self._step, entry.remove, clock)

    @property
    def proved_until(self) -> float:
        """The monotonic time until which others certainly see the member; 0.0 if that is unknown."""
        # The caller depends on this time, so the entry must be renewed often from now on.
        self._renew_often_from_now_on()
        return self._entry_valid_until

    def close(self) -> None:
        self.loop.request_stop()
        self.loop.join()

    def _renew_often_from_now_on(self) -> None:
        """If the interval between renewals is still lengthened, return to the normal one, and renew at once."""
        if self._lazy_renewal_factor > 1:
            self._lazy_renewal_factor = 1.0
            self.loop.wake()

    def _step(self) -> float:
        """Renew the member's entry, and return the seconds until the next renewal.

        Stops renewing if the member was started again (a later boot), and the new process has replaced the entry.
        """
        valid_until = self._entry.renew()
        self._entry_valid_until = valid_until or 0.0
        if valid_until is None:
            log.warning("a later boot of %s has registered, so this one does not", self._member)
            self.loop.request_stop()
        return self._renewal_interval() * self._lazy_renewal_factor
