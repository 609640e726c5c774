"""The heartbeats of joined agents, which come with their renewals, beside those on the bus."""

from common.clock import Clock
from common.contracts import Bus, Candidate
from common.domain.messages import agent_loads
from common.domain.task import Task
from common.features.queries.reader import TaskReader
from stage3_kafka.scheduler.heartbeats import HeartbeatReader
from stage5_ops.agents.gateway.scheduling.roster_store import Roster, RosterView


class HeartbeatsWithJoined(HeartbeatReader):
    """Answers the scans' questions about joined agents. `fresh` leaves them out, because they have their own scans."""

    def __init__(self, bus: Bus, store: TaskReader, leader: str, clock: Clock, roster: Roster) -> None:
        super().__init__(bus, store, leader, clock)
        self._roster = roster
        self._joined_loads: tuple[RosterView | None, dict[str, float]] = None, {}

    def agents_without_bus(self, agents: set[str]) -> set[str]:
        # An agent that was a direct one before it joined may still have reports on the bus.
        return self._roster.joined(agents) - self._store.last_applied().keys()

    def age(self, agent: str, boot_id: str) -> float:
        """A joined agent is never evicted for silence: if it does not renew, its lease ends by itself."""
        return 0.0 if agent in self._roster.view.boots else super().age(agent, boot_id)

    def machine_load(self, candidate: Candidate) -> float:
        view = self._roster.view
        if candidate.agent not in view.boots:
            return super().machine_load(candidate)
        of, loads = self._joined_loads
        if of is not view:
            loads = agent_loads([joined.heartbeat for joined in view.boots.values() if joined.heartbeat])
            self._joined_loads = view, loads
        return loads.get(candidate.agent, 0.0)

    def may_have_started(self, task: Task) -> bool:
        """Return whether to leave a task that has not started. UnstartedScan takes back those of joined agents."""
        return task.agent in self._roster.view.boots or super().may_have_started(task)
