"""The common part of all registries: threads that keep registrations, watches and campaigns alive.

A subclass implements single requests to its server, each with a time limit.
"""

import threading
import uuid
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from weakref import WeakSet

from common.clock import Clock
from common.contracts import Closing, Info, Registration
from common.domain.term import Term
from common.registries import info as infos
from common.registries.campaign import CAMPAIGN_INTERVAL, Campaign, Candidacy
from common.registries.presence import RegistryEntry, RenewedRegistration
from common.registries.watching import POLL_INTERVAL, GroupView, PollingWatch


class PollingRegistry(ABC):
    """A Registry that polls a server. Members that are silent for `session` seconds are considered gone."""

    campaign_interval, poll_interval = CAMPAIGN_INTERVAL, POLL_INTERVAL
    """Seconds between two checks while another candidate leads, and between two polls of a watch."""
    lazy_renewal_factor = 1.0
    """How many times less often a registration is checked if its owner needs no proof."""

    def __init__(self, session: float, clock: Clock) -> None:
        self._session, self._clock = session, clock
        self._lock = threading.Lock()
        self._workers: WeakSet[RenewedRegistration | PollingWatch | Campaign] = WeakSet()

    def register(self, group: str, member: str, info: Info) -> Registration:
        presence = self._create_entry(group, member, str(info.get("boot", "")), infos.encode(member, info))
        registration = RenewedRegistration(
            member, presence, self._renewal_interval, self._clock, self.lazy_renewal_factor
        )
        self._track(registration)
        registration.loop.start()
        return registration

    def members(self, group: str) -> Mapping[str, Info]:
        view = self._create_view(group, None)
        try:
            return view.read_members()
        finally:
            view.close()

    def watch(self, group: str, changed: Callable[[Mapping[str, Info]], None]) -> Closing:
        watching = PollingWatch(group, changed, self._clock, self.poll_interval)
        self._track(watching)
        watching.start(self._create_view(group, watching.loop.wake))
        return watching

    def campaign(self, office: str, candidate: str, lead: Callable[[Term], None]) -> Closing:
        def wake() -> None:
            campaign.loop.wake()

        candidacy = self._create_candidacy(office, candidate, wake)
        campaign = Campaign(
            office,
            candidate,
            candidacy,
            lead,
            renewal_interval=self._renewal_interval,
            campaign_interval=self.campaign_interval,
            clock=self._clock,
        )
        self._track(campaign)
        campaign.loop.start()
        return campaign

    @abstractmethod
    def leader(self, office: str) -> tuple[str, int] | None: ...

    def renew(self) -> None:
        """Renew all entries and poll all watches now. Does not block. Internal."""
        self._wake_all()

    def close(self) -> None:
        workers = self._all()
        # End all at once, because each may have to wait. What can't be released now expires with the session.
        for worker in workers:
            worker.loop.abandon()
            worker.request_stop() if isinstance(worker, Campaign) else worker.loop.request_stop()
        for worker in workers:
            worker.close()
        self._disconnect()

    @abstractmethod
    def _create_entry(self, group: str, member: str, boot_id: str, text: bytes) -> RegistryEntry:
        """Create the entry of a boot with the info `text`. Sends no request yet."""

    @abstractmethod
    def _create_view(self, group: str, hint: Callable[[], None] | None) -> GroupView:
        """Create a view of a group. `hint` is called when its members may have changed."""

    @abstractmethod
    def _create_candidacy(self, office: str, candidate: str, hint: Callable[[], None]) -> Candidacy:
        """Create a candidate's entry in an election. `hint` is called when the candidates may have changed."""

    @abstractmethod
    def _disconnect(self) -> None: ...

    def _renewal_interval(self) -> float:
        """Return the seconds between two renewals. Several fit into a session, so a failed one can be repeated."""
        return self._session / 8

    def _wake_all(self) -> None:
        """Called when the server is back."""
        for worker in self._all():
            worker.loop.wake()

    def _mark_all_uncertain(self) -> None:
        """Called when the server's last answers may be outdated."""
        for worker in self._all():
            if isinstance(worker, Campaign):
                worker.mark_leadership_lost()

    def _track(self, one: RenewedRegistration | PollingWatch | Campaign) -> None:
        with self._lock:
            self._workers.add(one)

    def _all(self) -> list[RenewedRegistration | PollingWatch | Campaign]:
        with self._lock:
            return list(self._workers)


def unique_token() -> str:
    """Return a unique name, by which an owner recognizes its own entries."""
    return uuid.uuid4().hex[:12]
