"""RestStore: what a resting server needs from its own store."""

import json
from collections.abc import Collection

from common.redis_client.connect import redis_errors
from common.rpc.providers import provider_group
from common.store.tasks import TaskStore
from stage5_ops.base import failing_services

USUAL_HZ, RESTING_HZ = 10, 2
"""How often a second the store checks its timeouts. With 1, a late proof of the gateway could count as an outage."""


class RestStore:
    """Raises Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._redis = store, store.redis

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
