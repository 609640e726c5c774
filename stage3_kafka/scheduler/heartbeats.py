"""HeartbeatReader: reads the heartbeats of agents for the leading scheduler."""

from collections.abc import Mapping

from common.clock import Clock
from common.contracts import Beats, Bus, Candidate
from common.domain.messages import Heartbeat, agent_loads
from common.domain.task import Task
from common.features.queries.reader import TaskReader
from common.process.service import Service

LISTEN, REST = 0.2, 0.3
"""How long one step waits for heartbeats, and the pause after it, in seconds."""
FRESH = 5.0
"""How long a heartbeat is valid, in seconds."""
ECHO_EVERY = 2.0
"""Seconds between two heartbeats that the reader sends to itself."""


class HeartbeatReader(Service):
    """Keeps the newest heartbeat of each agent. All methods except `step` can be called from many threads.

    The reader also sends heartbeats to itself. If these don't arrive, the bus is broken, and the agents are not to
    blame for their silence.
    """

    name = "pulse"

    def __init__(self, bus: Bus, store: TaskReader, leader: str, clock: Clock) -> None:
        self._bus, self._store, self._self, self._clock = bus, store, f"~{leader}", clock
        self._boot = str(clock.monotonic())
        self._beats: Beats | None = None
        self._seen: Mapping[str, tuple[Heartbeat, float]] = {}
        self._loads: Mapping[str, float] = {}
        self._looked = self._clock.monotonic()
        self._applied: Mapping[str, tuple[str, int]] = {}
        self._echo_at, self._echoes = 0.0, 0

    def step(self) -> float:
        if self._beats is None:
            self._beats = self._bus.beats()
        seen = self._beats.look(LISTEN)
        self._loads = agent_loads([beat for beat, _ in seen.values()])
        self._seen, self._looked = seen, self._clock.monotonic()
        if not all(self.told_all(beat) for beat, _ in self._seen.values()):
            self._applied = self._store.last_applied()
        if self._looked >= self._echo_at:
            self._echo_at = self._looked + ECHO_EVERY
            self._echoes += 1
            self._bus.beat(_echo(self._self, self._boot, self._echoes))
        return REST

    def close(self) -> None:
        if self._beats:
            self._beats.close()

    def works(self) -> bool:
        """Return whether the bus delivers heartbeats now."""
        return self._age(self._self) < FRESH

    def age(self, agent: str, boot: str) -> float:
        """Return the seconds since the last heartbeat of this boot, or infinity if no heartbeat has arrived."""
        beat = self._seen.get(agent)
        return self._age(agent) if beat and beat[0].boot == boot else float("inf")

    def fresh(self) -> dict[str, Heartbeat]:
        """Return the newest heartbeat of each agent, leaving out heartbeats that are older than FRESH seconds."""
        return {
            agent: beat
            for agent, (beat, _) in self._seen.items()
            if agent != self._self and not agent.startswith("~") and self._age(agent) < FRESH
        }

    def busy(self, one: Candidate) -> float:
        """Return the agent's load from 0 to 1, according to its heartbeat; 0 if the load is unknown."""
        beat = self._seen.get(one.agent)
        if not beat or beat[0].boot != one.boot or self._age(one.agent) >= FRESH:
            return 0.0
        return self._loads[one.agent]

    def told_all(self, beat: Heartbeat) -> bool:
        """Return whether all updates that the agent sent before this heartbeat are stored."""
        boot, number = self._applied.get(beat.agent, ("", 0))
        return beat.told == 0 or (boot == beat.boot and number >= beat.told)

    def may_have(self, task: Task) -> bool:
        """Return whether the task's agent may have the task, or may have sent an update about it that is not stored
        yet.
        """
        beat = self.fresh().get(task.agent)
        if beat is None or beat.boot != task.boot:
            return True
        attempt = (task.task_id, task.attempt)
        return attempt in beat.waiting or attempt in beat.held or not self.told_all(beat)

    def _age(self, agent: str) -> float:
        seen = self._seen.get(agent)
        return seen[1] + self._clock.monotonic() - self._looked if seen else float("inf")


def _echo(name: str, boot: str, number: int) -> Heartbeat:
    return Heartbeat(
        agent=name,
        boot=boot,
        number=number,
        told=0,
        running=0,
        free=0,
        cpu=0.0,
        own=0.0,
        memory=0.0,
        idle=0.0,
        draining=False,
        waiting=frozenset(),
        held=frozenset(),
    )
