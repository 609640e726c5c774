"""HeartbeatReader: reads the heartbeats of agents for the leading scheduler.

A boot is one run of an agent; its id changes at each restart. Besides heartbeats, an agent sends numbered status
updates with its results. Each heartbeat has the number of the last one, in the field `told`.
"""

from collections.abc import Mapping

from common.clock import Clock
from common.contracts import Bus, Candidate, HeartbeatSubscription
from common.domain.messages import Heartbeat, agent_loads
from common.domain.task import Task
from common.features.queries.reader import TaskReader
from common.process.service import Service

RECEIVE_TIMEOUT = 0.2
"""How long one step waits for heartbeats, in seconds."""
POLL_INTERVAL = 0.3
"""The pause after each step, in seconds."""
MAX_HEARTBEAT_AGE = 5.0
"""How long a heartbeat is valid, in seconds."""
TEST_HEARTBEAT_INTERVAL = 2.0
"""Seconds between two heartbeats that the reader sends to itself."""


class HeartbeatReader(Service):
    """Keeps the newest heartbeat of each agent. All methods except `step` can be called from many threads.

    The reader also sends heartbeats to itself. If these don't arrive, the bus is broken, and the agents are not to
    blame for their silence. In place of an agent's id, such a test heartbeat has "~" and the leader's name.
    """

    name = "pulse"

    def __init__(self, bus: Bus, store: TaskReader, leader: str, clock: Clock) -> None:
        """Set up a reader of the agents' heartbeats, which also tests the bus by sending heartbeats to itself."""
        self._bus = bus
        self._store = store
        self._clock = clock
        self._subscription: HeartbeatSubscription | None = None
        # No agent's id begins with "~", so a test heartbeat is never mistaken for that of an agent.
        self._test_sender = f"~{leader}"
        # Every heartbeat needs a boot id. Any text that differs after a restart will do.
        self._test_boot_id = str(clock.monotonic())
        self._test_number = 0
        self._next_test_at = 0.0
        self._latest: Mapping[str, tuple[Heartbeat, float]] = {}
        """The newest heartbeat of each agent, and its age in seconds at the time `_read_at`."""
        self._read_at = self._clock.monotonic()
        self._loads: Mapping[str, float] = {}
        self._last_stored_updates: Mapping[str, tuple[str, int]] = {}
        """The boot id and the number of each agent's last status update that has reached the store."""

    def step(self) -> float:
        """Refresh the data from which the other methods answer, so that they never wait for the bus or the store."""
        if self._subscription is None:
            self._subscription = self._bus.beats()
        heartbeats_with_age = self._subscription.look(RECEIVE_TIMEOUT)
        heartbeats = [heartbeat for heartbeat, _age in heartbeats_with_age.values()]
        self._loads = agent_loads(heartbeats)
        now = self._clock.monotonic()
        self._latest = heartbeats_with_age
        self._read_at = now
        # A heartbeat says that its agent has sent 8 updates, but at our last read the store had only 7: read again.
        # While the store is known to have all updates, skip this request.
        if not all(self.are_updates_stored(heartbeat) for heartbeat in heartbeats):
            self._last_stored_updates = self._store.last_applied()
        # If this heartbeat to ourselves does not come back, the bus is down, and silent agents are not to blame.
        if now >= self._next_test_at:
            self._send_test_heartbeat(now)
        return POLL_INTERVAL

    def close(self) -> None:
        if self._subscription:
            self._subscription.close()

    def is_bus_delivering(self) -> bool:
        """Return whether a heartbeat that this reader sent to itself has arrived recently."""
        return self._age_of_latest(self._test_sender) < MAX_HEARTBEAT_AGE

    def agents_without_bus(self, agents: set[str]) -> set[str]:
        """Return the agents that send their reports without the bus: none, unless a subclass knows some."""
        return set()

    def age(self, agent: str, boot_id: str) -> float:
        """Return the seconds since the last heartbeat of this boot, or infinity if no heartbeat has arrived."""
        if not self._has_heartbeat(agent, boot_id):
            return float("inf")
        return self._age_of_latest(agent)

    def fresh_heartbeats(self) -> dict[str, Heartbeat]:
        """Return the newest heartbeat of each agent, unless it is older than MAX_HEARTBEAT_AGE seconds."""
        # Names with "~" are not agents, but leaders that sent heartbeats to themselves.
        return {
            agent: beat
            for agent, (beat, _) in self._latest.items()
            if agent != self._test_sender
            and not agent.startswith("~")
            and self._age_of_latest(agent) < MAX_HEARTBEAT_AGE
        }

    def machine_load(self, candidate: Candidate) -> float:
        """Return the agent's load from 0 to 1, according to its heartbeat; 0 if the load is unknown."""
        if not self._has_heartbeat(candidate.agent, candidate.boot):
            return 0.0
        if self._age_of_latest(candidate.agent) >= MAX_HEARTBEAT_AGE:
            return 0.0
        return self._loads[candidate.agent]

    def are_updates_stored(self, beat: Heartbeat) -> bool:
        """Return whether all updates that the agent sent before this heartbeat are stored."""
        last_sent_number = beat.told
        if last_sent_number == 0:
            return True
        # Each boot numbers its updates from 1, so the number of another boot does not count.
        stored_boot_id, last_stored_number = self._last_stored_updates.get(beat.agent, ("", 0))
        return stored_boot_id == beat.boot and last_stored_number >= last_sent_number

    def may_have_started(self, task: Task) -> bool:
        """Return whether the task may be running, although the store does not show that.

        The leader asks this before it requeues a task that has been DISPATCHED for too long. The agent may have started
        the task, with the report still on the bus. So the answer is False only if a recent heartbeat does not list the
        task, and all updates that the agent sent before that heartbeat are stored.
        """
        beat = self.fresh_heartbeats().get(task.agent)
        if beat is None or beat.boot != task.boot:
            return True
        attempt = (task.task_id, task.attempt)
        is_at_agent = attempt in beat.waiting or attempt in beat.held  # `held`: running, or not yet reported
        return is_at_agent or not self.are_updates_stored(beat)

    def _send_test_heartbeat(self, now: float) -> None:
        """Send a heartbeat to this reader itself. Its arrival shows that the bus delivers heartbeats."""
        self._next_test_at = now + TEST_HEARTBEAT_INTERVAL
        self._test_number += 1
        self._bus.beat(_build_test_heartbeat(self._test_sender, self._test_boot_id, self._test_number))

    def _has_heartbeat(self, agent: str, boot_id: str) -> bool:
        """Return whether the agent's newest heartbeat is from this boot."""
        latest = self._latest.get(agent)
        if not latest:
            return False
        beat, _age = latest
        return beat.boot == boot_id

    def _age_of_latest(self, agent: str) -> float:
        """Return the age of the agent's newest heartbeat in seconds, or infinity if it has none."""
        latest = self._latest.get(agent)
        if not latest:
            return float("inf")
        _beat, age_when_read = latest
        return age_when_read + self._clock.monotonic() - self._read_at


def _build_test_heartbeat(name: str, boot_id: str, number: int) -> Heartbeat:
    """Return an empty heartbeat, which the leader sends to itself to test the bus."""
    return Heartbeat(
        agent=name,
        boot=boot_id,
        number=number,
        told=0,  # the number of the last status update
        running=0,
        free=0,
        cpu=0.0,
        own=0.0,  # the CPU usage of the agent's tasks
        memory=0.0,
        idle=0.0,
        draining=False,
        waiting=frozenset(),
        held=frozenset(),  # the attempts in flight
    )
