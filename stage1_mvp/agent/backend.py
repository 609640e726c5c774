"""Backend: where an agent keeps its lease and reads the results that its tasks need.

The lease is a record that expires unless the agent renews it. It proves that the agent is alive.
"""

from typing import Protocol

from common.domain.needed import NeededResult
from common.domain.task import Task
from common.startup.resources import Resources
from stage1_mvp.agent.safety.lease import LeaseStore, LeaseTiming


class Backend(Protocol):
    """The agent's source of leases and results: Redis, or the server if the agent is a joined agent (stage 5)."""

    @property
    def leases(self) -> LeaseStore:
        """The lease store for all requests that are not urgent."""
        ...

    @property
    def renewals(self) -> LeaseStore:
        """The lease store that only the LeaseKeeper uses, so that a renewal never waits for another request."""
        ...

    def timing(self) -> LeaseTiming:
        """Return the current duration of the lease, and the time limits and pauses of its renewal."""
        ...

    def needed_results(self, task: Task) -> list[NeededResult]:
        """Return the result of each task that `task` needs. Raises Unavailable."""
        ...


class RedisBackend:
    """The Backend of an agent that connects to Redis."""

    def __init__(self, resources: Resources) -> None:
        # Imported here, so that agents with another backend don't load the Redis library.
        from common.features.outputs.needed import NeededResults
        from common.store.leases import Leases

        duration = resources.settings.lease
        keys = resources.keys
        self._timing = LeaseTiming(duration, request_timeout=max(0.2, duration / 10), renew_interval=duration / 5)
        self.leases = Leases(resources.redis(), keys)
        # No repeats: the LeaseKeeper must know how long a request can take, and tries again itself.
        renewal_client = resources.redis(repeats=0, answer_within=self._timing.request_timeout)
        self.renewals = Leases(renewal_client, keys)
        self._needed_results = NeededResults(resources.redis(), keys)

    def timing(self) -> LeaseTiming:
        return self._timing

    def needed_results(self, task: Task) -> list[NeededResult]:
        return self._needed_results.of(task)
