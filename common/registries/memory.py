"""A registry inside one process, for tests: several handles on one broker."""

import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field, replace

from common.clock import Clock, SystemClock
from common.contracts import MemberInfo
from common.domain.errors import Unavailable
from common.registries.base.campaign import Candidacy, Leadership
from common.registries.base.expiry import clock_margin
from common.registries.base.info import decode
from common.registries.base.polling import PollingRegistry, unique_token
from common.registries.base.presence import RegistryEntry
from common.registries.base.watching import GroupView


@dataclass(frozen=True, slots=True)
class MemberEntry:
    """A member's info, and the time when it expires."""

    boot_id: str
    text: bytes
    until: float


@dataclass(frozen=True, slots=True)
class ElectionState:
    """The last term of leadership in one election."""

    candidate: str = ""
    token: str = ""
    epoch: int = 0
    until: float = 0.0


@dataclass(slots=True)
class MemoryBroker:
    """The data of a server, guarded by `lock`. The functions in `listeners` are called after a change."""

    lock: threading.Lock = field(default_factory=threading.Lock)
    groups: dict[str, dict[str, MemberEntry]] = field(default_factory=dict)
    elections: dict[str, ElectionState] = field(default_factory=dict)
    listeners: list[Callable[[], None]] = field(default_factory=list)

    def notify_listeners(self) -> None:
        with self.lock:
            listeners = list(self.listeners)
        for listener in listeners:
            listener()


class MemoryRegistry(PollingRegistry):
    """A handle on a broker. Set `cut_off` to simulate a network failure."""

    def __init__(self, broker: MemoryBroker, session: float = 10.0, clock: Clock | None = None) -> None:
        super().__init__(session, clock or SystemClock())
        self._broker = broker
        self.cut_off = False

    def leader(self, office: str) -> tuple[str, int] | None:
        with self._lock_broker() as now:
            last = self._broker.elections.get(office, ElectionState())
            return (last.candidate, last.epoch) if last.until > now else None

    def _create_entry(self, group: str, member: str, boot_id: str, text: bytes) -> RegistryEntry:
        return _Presence(self._broker, self._lock_broker, self._session, (group, member, boot_id, text))

    def _create_view(self, group: str, on_change: Callable[[], None] | None) -> GroupView:
        return _View(self._broker, self._lock_broker, group, on_change)

    def _create_candidacy(self, election: str, candidate: str, on_change: Callable[[], None]) -> Candidacy:
        return _Candidacy(self._broker, self._lock_broker, self._session, (election, candidate))

    def _disconnect(self) -> None:
        self.cut_off = True

    @contextmanager
    def _lock_broker(self) -> Iterator[float]:
        """Run one request while holding the lock. Yields the broker's time."""
        if self.cut_off:
            raise Unavailable("this handle is disconnected from the registry")
        with self._broker.lock:
            yield self._clock.monotonic()


LockBroker = Callable[[], AbstractContextManager[float]]


class _Presence:
    def __init__(
        self, broker: MemoryBroker, lock_broker: LockBroker, session: float, who: tuple[str, str, str, bytes]
    ) -> None:
        self._broker = broker
        self._lock_broker = lock_broker
        self._session = session
        self._group, self._member, self._boot_id, self._text = who
        self._registered_before = False

    def renew(self) -> float | None:
        with self._lock_broker() as now:
            members = self._broker.groups.setdefault(self._group, {})
            stored = members.get(self._member)
            if self._registered_before and stored and stored.boot_id != self._boot_id:
                return None
            self._registered_before = True
            members[self._member] = MemberEntry(self._boot_id, self._text, now + self._session)
        if stored is None or stored.until <= now or stored.text != self._text:
            self._broker.notify_listeners()
        return now + self._session - clock_margin(self._session)

    def remove(self) -> None:
        with self._lock_broker():
            members = self._broker.groups.get(self._group, {})
            stored = members.get(self._member)
            if stored and stored.boot_id == self._boot_id:
                del members[self._member]
        self._broker.notify_listeners()


class _View:
    def __init__(
        self, broker: MemoryBroker, lock_broker: LockBroker, group: str, on_change: Callable[[], None] | None
    ) -> None:
        self._broker = broker
        self._lock_broker = lock_broker
        self._group = group
        self._on_change = on_change
        if on_change:
            with broker.lock:
                broker.listeners.append(on_change)

    def read_members(self) -> Mapping[str, MemberInfo]:
        with self._lock_broker() as now:
            members = self._broker.groups.get(self._group, {})
            return {name: decode(member.text) for name, member in members.items() if member.until > now}

    def close(self) -> None:
        if self._on_change:
            with self._broker.lock:
                self._broker.listeners.remove(self._on_change)


class _Candidacy:
    def __init__(self, broker: MemoryBroker, lock_broker: LockBroker, session: float, who: tuple[str, str]) -> None:
        self._broker = broker
        self._lock_broker = lock_broker
        self._session = session
        self._election, self._candidate = who
        self._token = unique_token()

    def try_to_lead(self) -> Leadership | None:
        with self._lock_broker() as now:
            last = self._broker.elections.get(self._election, ElectionState())
            is_ours = last.token == self._token
            if last.until > now and not is_ours:
                return None
            epoch = last.epoch if is_ours and last.until > now else last.epoch + 1
            self._broker.elections[self._election] = ElectionState(
                self._candidate, self._token, epoch, now + self._session
            )
        return Leadership(epoch, now + self._session - clock_margin(self._session))

    def resign(self) -> None:
        with self._lock_broker():
            last = self._broker.elections.get(self._election, ElectionState())
            if last.token == self._token:
                self._broker.elections[self._election] = replace(last, until=0.0)
        self._token = unique_token()
        self._broker.notify_listeners()
