"""Looks up the queues of new agents in advance, and deletes the queues of agents that are gone."""

import logging
from collections.abc import Callable, Sequence

from common.clock import Clock
from common.contracts import Bus, Candidate, ControlMessageSender
from common.process.service import Service
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds_or_none

log = logging.getLogger("dts.scans")

WARM_INTERVAL = 0.5
"""Seconds between two checks for new agents."""
MAX_CLEANUP_INTERVAL = 60.0
"""The most seconds between two checks for queues to delete."""


class QueueWarmer(Service):
    """Looks up the queues of new agents, so that their first tasks are sent faster."""

    name = "warm"

    def __init__(self, sender: ControlMessageSender, *, agents: Callable[[], Sequence[Candidate]]) -> None:
        """Set up a service that prepares the message queues of new agents before their first task is sent.

        `sender` sends messages to those queues. `agents` returns the live agents.
        """
        self._sender = sender
        self._agents = agents
        self._known_agents: frozenset[str] = frozenset()

    def step(self) -> float:
        """Warm up the queue of each new agent, so that its first task is sent faster.

        With Kafka, that creates the agent's topic and loads its metadata.
        """
        agents = frozenset(agent.agent for agent in self._agents())
        new_agents = agents - self._known_agents
        if new_agents:
            self._sender.warm(sorted(new_agents))
        self._known_agents = agents
        return WARM_INTERVAL


class QueueJanitor(Service):
    """Deletes the queues of agents that have had neither a registration nor a lease for `delete_after` seconds."""

    name = "janitor"

    def __init__(
        self,
        bus: Bus,
        store: TaskStore,
        *,
        agents: Callable[[], Sequence[Candidate]],
        delete_after: float,
        clock: Clock,
    ) -> None:
        self._bus = bus
        self._store = store
        self._agents = agents
        self._delete_after = delete_after
        self._clock = clock
        self._gone_since: dict[str, float] = {}

    def step(self) -> float:
        """Delete the queues of the agents that have been gone for long enough."""
        agents_with_queue = self._bus.destinations()
        now = self._clock.monotonic()
        gone = self._find_gone(agents_with_queue)
        # Choose the expired agents before recording the newly gone ones. After a long shutdown of the whole system,
        # every agent has been gone for long enough. This order gives them until the next step to start.
        expired = [
            agent for agent, since in self._gone_since.items() if agent in gone and now - since >= self._delete_after
        ]
        self._gone_since = {agent: since for agent, since in self._gone_since.items() if agent in gone}
        self._record_gone_since([agent for agent in gone if agent not in self._gone_since], now)
        if expired:
            self._bus.forget(expired)
            log.info("deleted the queues of agents that are gone: %s", ", ".join(expired))
        return min(MAX_CLEANUP_INTERVAL, self._delete_after / 4)

    def _find_gone(self, agents: Sequence[str]) -> list[str]:
        """Return those of `agents` that are not live, and have no lease in Redis either."""
        live = {agent.agent for agent in self._agents()}
        leases = self._store.leases(agents)
        # Names that begin with "~" are not agents. The leader uses them for test heartbeats.
        return [agent for agent in agents if agent not in live and not leases[agent] and not agent.startswith("~")]

    def _record_gone_since(self, agents: Sequence[str], now: float) -> None:
        """Record since when each agent is gone: since it last renewed its lease.

        That time comes from the store, so a newly elected leader does not start counting from zero.
        """
        if not agents:
            return
        last_seen = self._store.seen_agents()
        store_time = self._store.now()
        for agent in agents:
            timestamp = last_seen.get(agent, {}).get("at")
            renewed_at = to_seconds_or_none(timestamp) or store_time  # without a record, it counts as gone from now
            seconds_gone = max(0.0, store_time - renewed_at)
            # Convert from the store's clock to `now`, this process's monotonic clock.
            self._gone_since[agent] = now - seconds_gone
