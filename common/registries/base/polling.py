"""The common part of all registries: threads that keep registrations, watches and campaigns alive.

A subclass implements single requests to its server, each with a time limit.
"""

import threading
import uuid
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from weakref import WeakSet

from common.clock import Clock
from common.contracts import Closeable, MemberInfo, Registration
from common.domain.term import Term
from common.registries.base import info as infos
from common.registries.base.campaign import CAMPAIGN_INTERVAL, Campaign, Candidacy
from common.registries.base.presence import RegistryEntry, RenewedRegistration
from common.registries.base.watching import POLL_INTERVAL, GroupView, PollingWatch

RENEWALS_PER_SESSION = 8
"""Several renewals fit into a session, so that a failed one can be repeated."""

_Worker = RenewedRegistration | PollingWatch | Campaign
"""Each has its own background thread, `loop`."""


class PollingRegistry(ABC):
    """A Registry that polls a server. Members that are silent for `session` seconds are considered gone."""

    campaign_interval = CAMPAIGN_INTERVAL
    """Seconds between two checks while another candidate leads."""
    poll_interval = POLL_INTERVAL
    """Seconds between two polls of a watch."""
    lazy_renewal_factor = 1.0
    """How many times less often a registration is renewed as long as nobody reads its `proved_until`."""

    def __init__(self, session: float, clock: Clock) -> None:
        self._session = session
        self._clock = clock
        self._lock = threading.Lock()
        self._workers: WeakSet[_Worker] = WeakSet()

    def register(self, group: str, member: str, info: MemberInfo) -> Registration:
        """Add a member to a group, and start the thread that renews its entry."""
        boot_id = str(info.get("boot", ""))
        entry = self._create_entry(group, member, boot_id, infos.encode(member, info))
        registration = RenewedRegistration(member, entry, self._renewal_interval, self._clock, self.lazy_renewal_factor)
        self._add_worker(registration)
        registration.loop.start()
        return registration

    def members(self, group: str) -> Mapping[str, MemberInfo]:
        view = self._create_view(group, None)
        try:
            return view.read_members()
        finally:
            view.close()

    def watch(self, group: str, changed: Callable[[Mapping[str, MemberInfo]], None]) -> Closeable:
        """Start a thread that polls a group, and calls `changed` with its members at first and after each change."""
        watch = PollingWatch(group, changed, self._clock, self.poll_interval)
        self._add_worker(watch)
        watch.start(self._create_view(group, watch.loop.wake))
        return watch

    def campaign(self, office: str, candidate: str, lead: Callable[[Term], None]) -> Closeable:
        """Start a thread that takes part in the election named `office`, and calls `lead` after each win."""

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
        self._add_worker(campaign)
        campaign.loop.start()
        return campaign

    @abstractmethod
    def leader(self, office: str) -> tuple[str, int] | None: ...

    def renew(self) -> None:
        """Renew all entries and poll all watches now. Does not block."""
        self._wake_workers()

    def close(self) -> None:
        workers = self._list_workers()
        # End all at once, because each may have to wait. What can't be released now expires with the session.
        for worker in workers:
            worker.loop.abandon()
            if isinstance(worker, Campaign):
                worker.request_stop()
            else:
                worker.loop.request_stop()
        for worker in workers:
            worker.close()
        self._disconnect()

    @abstractmethod
    def _create_entry(self, group: str, member: str, boot_id: str, text: bytes) -> RegistryEntry:
        """Create the entry of a boot with the info `text`. Sends no request yet."""

    @abstractmethod
    def _create_view(self, group: str, on_change: Callable[[], None] | None) -> GroupView:
        """Create a view of a group. `on_change` is called when its members may have changed."""

    @abstractmethod
    def _create_candidacy(self, election: str, candidate: str, on_change: Callable[[], None]) -> Candidacy:
        """Create a candidate's entry in an election. `on_change` is called when the candidates may have changed."""

    @abstractmethod
    def _disconnect(self) -> None: ...

    def _renewal_interval(self) -> float:
        """Return the seconds between two renewals."""
        return self._session / RENEWALS_PER_SESSION

    def _wake_workers(self) -> None:
        """Wake all background threads of this registry, so that they poll at once, for example after a reconnect."""
        for worker in self._list_workers():
            worker.loop.wake()

    def _end_all_terms(self) -> None:
        """Step down as leader in every election. Called after a disconnect, when another process may get elected."""
        for worker in self._list_workers():
            if isinstance(worker, Campaign):
                worker.mark_leadership_lost()

    def _add_worker(self, worker: _Worker) -> None:
        with self._lock:
            self._workers.add(worker)

    def _list_workers(self) -> list[_Worker]:
        with self._lock:
            return list(self._workers)


def unique_token() -> str:
    """Return a unique name, by which an owner recognizes its own entries."""
    return uuid.uuid4().hex[:12]
