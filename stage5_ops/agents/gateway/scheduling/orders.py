"""Sends control messages to direct agents over the bus, and wakes joined ones."""

from collections.abc import Sequence

from common.contracts import ControlMessageSender
from common.domain.messages import ControlMessage
from stage2_zk.scheduler.live_agents import Leases
from stage5_ops.agents.gateway.scheduling.roster_store import Roster
from stage5_ops.agents.gateway.scheduling.wakeup_store import Wakeups
from stage5_ops.base.store.leases import StoredLease


class ControlSenderWithJoined:
    """A joined agent has no queue: its poll reads from the store what a control message would say. Thread-safe."""

    def __init__(self, sender: ControlMessageSender, wakeups: Wakeups, roster: Roster, leases: Leases) -> None:
        self._sender, self._wakeups, self._roster, self._leases = sender, wakeups, roster, leases
        self._direct: dict[str, str] = {}
        """The newest boot of each agent that is known to be a direct one."""

    def publish(self, orders: Sequence[ControlMessage]) -> None:
        """Drops messages for a boot of unknown kind that has no lease. The scans repeat them if it comes back."""
        boots = self._roster.view.boots
        joined = {message.agent for message in orders if message.agent in boots}
        unknown = {
            message.agent
            for message in orders
            if message.agent not in joined and self._direct.get(message.agent) != message.boot
        }
        for agent, fields in self._leases(unknown).items() if unknown else ():
            if (lease := StoredLease(fields)).joined:
                joined.add(agent)
            elif fields:
                self._direct[agent] = lease.boot
        # First, because an outage of Kafka does not concern joined agents.
        self._wakeups.wake(joined)
        if direct := [message for message in orders if message.agent in self._direct and message.agent not in joined]:
            self._sender.publish(direct)

    def warm(self, agents: Sequence[str]) -> None:
        if direct := [agent for agent in agents if agent not in self._roster.view.boots]:
            self._sender.warm(direct)
