"""A registry with leases in Redis: members and leaders that don't renew in time are removed.

Leases expire by Redis' clock. The owner uses its own clock, counts from before its request, and subtracts a margin.
A channel notifies watchers, so that they see changes sooner.
"""

from collections.abc import Callable, Mapping
from typing import Any

from redis import Redis

from common.clock import Clock
from common.contracts import MemberInfo
from common.domain.status import Answer
from common.redis_client.connect import ReplicatedClient
from common.redis_client.subscription import Subscription
from common.registries.base.campaign import Candidacy, Leadership
from common.registries.base.expiry import clock_margin
from common.registries.base.info import decode
from common.registries.base.periodic import PeriodicThread
from common.registries.base.polling import PollingRegistry, unique_token
from common.registries.base.presence import RegistryEntry
from common.registries.base.watching import GroupView
from common.store.keys import Keys
from common.store.scripts import Scripts

RECEIVE_TIMEOUT = 0.3
"""How long one step listens, in seconds. It is short, so that a shutdown is noticed soon."""
INTERRUPTIBLE_RECEIVE_TIMEOUT = 30.0
"""How long one step listens if the wait can be interrupted, in seconds."""


class RedisLeaseRegistry(PollingRegistry):
    """The Registry in a Redis server. It needs its own client `redis`, which must not be blocking, and closes it."""

    # Four renewals in a session are enough for those whose tasks don't depend on it.
    lazy_renewal_factor = 2.0

    def __init__(self, redis: Redis, keys: Keys, session: float, clock: Clock) -> None:
        super().__init__(session, clock)
        self._redis = redis
        self._keys = keys
        self._scripts = Scripts(redis, keys)

    def leader(self, office: str) -> tuple[str, int] | None:
        candidate, epoch = self._scripts.call("leader", "", [self._keys.election(office)], [])
        return (str(candidate), int(epoch)) if int(epoch) else None

    def _create_entry(self, group: str, member: str, boot_id: str, text: bytes) -> RegistryEntry:
        return _Presence(self._lease(member), self._keys.registry(group), boot_id, text)

    def _create_view(self, group: str, on_change: Callable[[], None] | None) -> GroupView:
        keys = self._keys.registry(group)
        subscriber = _Subscriber(self._redis, keys[-1], on_change, self._clock) if on_change else None
        return _View(self._scripts, keys, subscriber)

    def _create_candidacy(self, election: str, candidate: str, on_change: Callable[[], None]) -> Candidacy:
        return _Candidacy(self._lease(candidate), [self._keys.election(election)])

    def _lease(self, owner: str) -> _Lease:
        return _Lease(self._scripts, owner, self._session, self._clock)

    def _disconnect(self) -> None:
        self._redis.close()


class _Lease:
    """Sends requests for leases that last a session, and computes until when they are valid."""

    def __init__(self, scripts: Scripts, owner: str, session: float, clock: Clock) -> None:
        self._scripts = scripts
        self._owner = owner
        self._session = session
        self._clock = clock

    def acquire(self, script: str, keys: list[str], args: list[str | bytes]) -> tuple[Any, float]:
        """Run a script. Returns its reply, and until when the lease is certainly valid."""
        sent_at = self._clock.monotonic()
        reply = self._scripts.call(script, self._owner, keys, [int(self._session * 1000), *args])
        return reply, sent_at + self._session - clock_margin(self._session)

    def release(self, script: str, keys: list[str], token: str) -> None:
        self._scripts.call(script, self._owner, keys, [token])


class _Presence:
    def __init__(self, lease: _Lease, keys: list[str], boot_id: str, text: bytes) -> None:
        self._lease = lease
        self._keys = keys
        self._boot_id = boot_id
        self._text = text
        self._registered_before = False

    def renew(self) -> float | None:
        mode = "again" if self._registered_before else "new"
        answer, valid_until = self._lease.acquire("register", self._keys, [self._boot_id, self._text, mode])
        self._registered_before = True
        return None if answer == Answer.FENCED else valid_until

    def remove(self) -> None:
        self._lease.release("unregister", self._keys, self._boot_id)


class _View:
    def __init__(self, scripts: Scripts, keys: list[str], subscriber: _Subscriber | None) -> None:
        self._scripts = scripts
        self._keys = keys
        self._subscriber = subscriber
        self._decoded: dict[str, MemberInfo] = {}
        """Cached by text, because the info of most members does not change."""

    def read_members(self) -> Mapping[str, MemberInfo]:
        flat = [str(part) for part in self._scripts.call("members", "", self._keys, [])]
        texts = dict(zip(flat[::2], flat[1::2], strict=True))
        self._decoded = {text: self._decoded.get(text) or decode(text) for text in texts.values()}
        return {member: self._decoded[text] for member, text in texts.items()}

    def close(self) -> None:
        if self._subscriber:
            self._subscriber.close()


class _Subscriber:
    """Listens on a channel in its own thread. Missed messages do no harm, because members are also polled."""

    def __init__(self, redis: Redis, channel: str, on_change: Callable[[], None], clock: Clock) -> None:
        self._on_change = on_change
        self._subscription = Subscription(redis, channel, clock)
        self._receive_timeout = (
            INTERRUPTIBLE_RECEIVE_TIMEOUT if isinstance(redis, ReplicatedClient) else RECEIVE_TIMEOUT
        )
        self._loop = PeriodicThread(f"hints on {channel}", self._step, self._subscription.close, clock)
        self._loop.start()

    def close(self) -> None:
        self._loop.request_stop()
        # Repeated, because the step may not have begun to wait yet.
        for _ in range(26):
            self._subscription.interrupt()
            if self._loop.join(0.05):
                return

    def _step(self) -> float:
        # The confirmation of a subscription counts as a notification too, because changes before it were missed.
        if self._subscription.receive(self._receive_timeout):
            self._on_change()
        return 0


class _Candidacy:
    def __init__(self, lease: _Lease, keys: list[str]) -> None:
        self._lease = lease
        self._keys = keys
        self._token = unique_token()

    def try_to_lead(self) -> Leadership | None:
        epoch, valid_until = self._lease.acquire("campaign", self._keys, [self._token])
        return Leadership(int(epoch), valid_until) if int(epoch) else None

    def resign(self) -> None:
        self._lease.release("resign", self._keys, self._token)
        self._token = unique_token()
