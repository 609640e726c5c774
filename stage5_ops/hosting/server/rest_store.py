"""RestStore: what a resting server needs from its own store. Internal."""

import json
import math
import re
from collections.abc import Collection
from typing import Any

from common.domain.status import IN_PROGRESS, Status
from common.rpc.providers import provider_group
from common.store.tasks import TaskStore
from common.transports.redis.blocking import Interruption
from common.transports.redis.client import redis_errors
from common.transports.redis.internals import return_invalidations
from stage5_ops.base import failing_services

USUAL_HZ, RESTING_HZ = 10, 2
"""How often a second the store checks its timeouts. With 1, a late proof of the gateway could count as an outage."""
_ROUTINE = (
    r"(registry:.*|office:scheduler|features:processes|clock|heartbeats|figures|problems|secrets:managers|tokens:used"
    r"|joined:(gateway|leases|heartbeats)|agent:[^:]+|agents:seen|archive:(lock|state)|queue:\w+:reader)"
)
"""The keys that an idle server writes. A change of any other key counts as work."""


class RestStore:
    """For one thread, except for `interrupt`. Raises Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._redis = store, store.redis
        self._routine = re.compile(re.escape(store.keys.namespace) + _ROUTINE)
        pool = self._redis.connection_pool
        self._changes: Any = pool.connection_class(**pool.connection_kwargs)
        self.interrupt = Interruption()

    def next_work(self) -> float:
        """Return when the next schedule is due, in seconds since 1970; 0 while any task has not ended."""
        if self._store.any_in([Status.PENDING, *IN_PROGRESS]):
            return 0
        with redis_errors():
            first: Any = self._redis.zrange(self._store.keys.schedules, 0, 0, withscores=True)
        return first[0][1] / 1000 if first else math.inf

    def listen(self) -> None:
        """Let the store report each changed key from now on, whichever client changes it."""
        with redis_errors():
            self._changes.send_command("CLIENT", "TRACKING", "ON", "BCAST")
            self._changes.read_response()
            return_invalidations(self._changes)

    def wait_for_work(self, seconds: float) -> bool:
        """Wait for the next change of keys. Returns False if there was none, or only a routine one."""
        keys = None  # after an interruption, or if the store was emptied
        with redis_errors(), self.interrupt.of(self._changes):
            if not self._changes.can_read(seconds):
                return False
            _, keys = self._changes.read_response(push_request=True)
        return not keys or not all(map(self._routine.fullmatch, keys))

    def stop_listening(self) -> None:
        """End the reports, so that they cost a busy server nothing. Never raises."""
        self._changes.disconnect()

    def set_hz(self, hz: int) -> None:
        """Set how often a second the store's timer runs."""
        with redis_errors():
            self._redis.config_set("hz", hz)

    def unregister(self, roles: Collection[str]) -> None:
        """Remove the addresses and failure reports that dead processes with these roles have left in the registry."""
        managers = provider_group("task-manager")
        with redis_errors():
            for group in (managers, provider_group("metrics"), failing_services.GROUP):
                members, infos, _ = self._store.keys.registry(group)
                for member, info in self._redis.hgetall(infos).items():
                    role = "manager" if group == managers else json.loads(info).get("role", str(member).split(":")[0])
                    if role in roles:
                        self._redis.zrem(members, member)
                        self._redis.hdel(infos, member)
