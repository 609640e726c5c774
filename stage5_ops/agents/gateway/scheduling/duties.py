"""JoinedScheduling: connects the parts of this folder with a scheduler."""

from collections.abc import Iterable, Mapping
from functools import partial
from typing import TYPE_CHECKING

from common.domain.messages import Heartbeat
from common.domain.term import Term
from common.features.upgrades.agents import STORED_BY_AGENT
from common.process.service import Service
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage2_zk.scheduler.live_agents import LiveAgents
from stage5_ops.agents.gateway.scheduling.absence import AbsenceScan
from stage5_ops.agents.gateway.scheduling.heartbeats import HeartbeatsWithJoined
from stage5_ops.agents.gateway.scheduling.inventory import InventoryScan
from stage5_ops.agents.gateway.scheduling.orders import ControlSenderWithJoined
from stage5_ops.agents.gateway.scheduling.registry import RegistryWithJoined
from stage5_ops.agents.gateway.scheduling.roster_store import Roster
from stage5_ops.agents.gateway.scheduling.start_limit_store import StartLimit
from stage5_ops.agents.gateway.scheduling.unreachable import UNREACHABLE, UnreachableScan
from stage5_ops.agents.gateway.scheduling.unstarted import UnstartedScan
from stage5_ops.agents.gateway.scheduling.wakeup_store import Wakeups
from stage5_ops.agents.presence.store import Presence
from stage5_ops.base.store.loans import ownerships_for_placement

if TYPE_CHECKING:
    from common.queues.kafka.outbox import KafkaOutbox


class JoinedScheduling:
    """Wraps the registry, the sender and the heartbeats, so that the scans of stages 2 to 4 see joined agents, too."""

    def __init__(self, resources: Resources) -> None:
        """Replaces `resources.registry`, from which the leader's scans take it."""
        redis, keys = resources.redis(), resources.keys
        self._resources, self.store = resources, resources.store(redis)
        self._roster, self._presence, self._wakeups = Roster(redis, keys), Presence(redis, keys), Wakeups(redis, keys)
        resources.registry = self._registry = RegistryWithJoined(resources.registry, self._roster, self.store.leases)
        self._outbox = _kafka_outbox(resources)
        direct = self._outbox or resources.bus.orders()
        self.control_sender = ControlSenderWithJoined(direct, self._wakeups, self._roster, self.store.leases)
        self.start_limit = StartLimit(self.store, self._roster)

    def server_delay(self) -> float:
        """See RosterView.server_delay. Never blocks."""
        return self._roster.view.server_delay

    def live(self) -> LiveAgents:
        """Return the list of live agents of both kinds, for one term."""
        ownerships = partial(ownerships_for_placement, self.store)
        return LiveAgents(self._registry, self._leases, self._resources.clock, STORED_BY_AGENT, ownerships)

    def heartbeats(self, term: Term) -> HeartbeatsWithJoined:
        """Return the reader of heartbeats, for one term."""
        return HeartbeatsWithJoined(self._resources.bus, self.store, term.leader, self._resources.clock, self._roster)

    def loads(self) -> list[Heartbeat]:
        """Return the heartbeats of the agents that are not silent; none unless this scheduler leads. Never blocks."""
        view = self._roster.view
        return [boot.heartbeat for boot in view.boots.values() if boot.heartbeat and not view.is_silent(boot)]

    def scans(self, store: TaskStore, term: Term) -> list[Service]:
        """Return the scans of joined agents, for one term. `store` is that of the leader."""
        return [
            AbsenceScan(store, term, roster=self._roster, registry=self._registry, presence=self._presence),
            UnstartedScan(store, term, roster=self._roster, presence=self._presence),
            InventoryScan(store, term, roster=self._roster, presence=self._presence, wakeups=self._wakeups),
        ]

    def sending(self, store: TaskStore, term: Term, live: LiveAgents) -> list[Service]:
        """Return the services that keep a fault of Kafka from stopping other agents' work, for one term."""
        if self._outbox is None:
            return []
        return [self._outbox, UnreachableScan(store, term, self._outbox, agents=live.agents)]

    def _leases(self, agents: Iterable[str]) -> Mapping[str, Mapping[str, str]]:
        """Return what LiveAgents needs of leases. A direct agent is unready while Kafka can't store its dispatches."""
        leases = dict(self._registry.leases(agents))
        if self._outbox:
            for agent in self._outbox.unreachable() & leases.keys():
                # It may have come back as a joined agent.
                if not leases[agent].get("joined"):
                    leases[agent] = {**leases[agent], "unready": UNREACHABLE}
        return leases


def _kafka_outbox(resources: Resources) -> KafkaOutbox | None:
    if not resources.settings.kafka:
        return None
    # Imported here, because loading the Kafka client takes time.
    from common.queues.kafka.bus import KafkaBus

    bus = resources.bus
    return bus.outbox(resources.clock) if isinstance(bus, KafkaBus) else None
