"""WorkWatch: one command looks for the work of several services, so that they can rest. Internal."""

import threading
from collections.abc import Iterable

from redis import Redis

from common.process.service import Service
from common.transports.redis.client import redis_errors

EVERY = 0.5
"""Seconds between two checks."""


class WatchedService(Service):
    """A service whose work waits in Redis keys that don't exist otherwise."""

    def __init__(self, *work_keys: str) -> None:
        self.work_keys = work_keys
        self.wakeup: threading.Event = threading.Event()
        self.may_rest = False
        """True while a WorkWatch will end the service's rest when one of its keys appears."""


class WorkWatch(Service):
    """While any of the services has work, or Redis is away, each of them looks for itself."""

    name = "work-watch"

    def __init__(self, redis: Redis, services: Iterable[Service]) -> None:
        self._redis = redis
        self._services = [service for service in services if isinstance(service, WatchedService)]
        self._keys = {key for service in self._services for key in service.work_keys}

    def step(self) -> float:
        idle = False
        try:
            with redis_errors():
                idle = not self._redis.exists(*sorted(self._keys))
        finally:
            for service in self._services:
                rested, service.may_rest = service.may_rest, idle
                if rested and not idle:
                    service.wakeup.set()
        return EVERY
