"""The heartbeats of joined agents, which come with their renewals, beside those on the bus. Internal."""

from common.clock import Clock
from common.contracts import Bus, Candidate
from common.domain.messages import agent_loads
from common.domain.task import Task
from common.domain.timestamps import to_ms_or_zero
from common.store.reading import TaskReader
from stage2_zk.scheduler.scans.stuck import RESEND_AFTER, TAKE_BACK
from stage3_kafka.scheduler.heartbeats import HeartbeatReader
from stage5_ops.agents.gateway.scheduling.roster_store import Roster, RosterView


class HeartbeatsWithJoined(HeartbeatReader):
    """Answers the scans' questions about joined agents. `fresh` leaves them out, because they have their own scans."""

    def __init__(self, bus: Bus, store: TaskReader, leader: str, clock: Clock, roster: Roster) -> None:
        super().__init__(bus, store, leader, clock)
        self._roster = roster
        self._joined_loads: tuple[RosterView | None, dict[str, float]] = None, {}

    def age(self, agent: str, boot: str) -> float:
        """A joined agent is never evicted for silence: if it does not renew, its lease ends by itself."""
        return 0.0 if agent in self._roster.view.boots else super().age(agent, boot)

    def busy(self, one: Candidate) -> float:
        view = self._roster.view
        if one.agent not in view.boots:
            return super().busy(one)
        of, loads = self._joined_loads
        if of is not view:
            loads = agent_loads([joined.heartbeat for joined in view.boots.values() if joined.heartbeat])
            self._joined_loads = view, loads
        return loads.get(one.agent, 0.0)

    def may_have(self, task: Task) -> bool:
        """Return whether to leave a task that has not started. A joined agent can't start one unless the store knows.

        But it is only to blame, and put into quarantine, if it was in touch with the server while the task waited.
        """
        view = self._roster.view
        one = view.boots.get(task.agent)
        if one is None:
            return super().may_have(task)
        in_touch = one.renewed > to_ms_or_zero(task.updated_at) + 1000 * RESEND_AFTER
        return not (in_touch and view.until - view.since > 1000 * TAKE_BACK and view.until >= one.renewed)
