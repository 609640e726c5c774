"""BlameCheck: decides for all scans whether a missing report is the fault of the agent, or of the bus. Internal."""

import logging
import threading
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple, TypeVar

from common.clock import Clock
from common.contracts import Candidate, Queue
from common.domain.messages import CANT_SEND, MARKER, StatusUpdate
from common.domain.task import Task
from common.features.queries.reader import TaskReader
from common.process.service import SLEEP_UNTIL_WOKEN, Service
from stage3_kafka.scheduler.heartbeats import HeartbeatReader

log = logging.getLogger("dts.scans")

CHECK_INTERVAL = 0.1
"""Seconds between two steps while an agent is suspected."""
REQUIRED_ROUND_TRIPS = 10
"""How many markers must be stored, one after the other, before a live agent is blamed.

After an outage, an agent needs this time to connect, to notice that results are lost, and to send them again.
"""
ROUND_TRIP_PAUSE = 0.8
"""Seconds between two round trips."""
MARKER_RESEND_INTERVAL = 2.0
"""After how many seconds to send a marker again."""
PROBE_TTL = 30.0
"""For how many seconds a decision holds. In stage 5, a boot that was gone can come back and send more updates."""

Suspect = TypeVar("Suspect", bound=Task | Candidate)


class _Suspicion(NamedTuple):
    agent: str
    boot: str
    attempt: tuple[str, int] | None = None
    is_gone: bool = False


@dataclass
class _Probe:
    """The markers for one suspicion. Times are monotonic."""

    forget_at: float = 0.0
    is_open: bool = True
    round_trips: int = 0
    awaited: int = 0
    """The number of the marker that is on its way, or 0."""
    send_at: float = 0.0


class BlameCheck(Service):
    """Lets a scan act against an agent only after it has proved that the agent's reports can arrive.

    The proof is a marker: an empty update that takes the same way as the agent's reports. Once a task-manager has
    stored its number, all earlier reports are stored, too. No time limit replaces that proof.

    Scans ask again in each step, from their own threads, and never wait for the bus. `sender` must differ for each
    instance.
    """

    name = "blame"

    def __init__(
        self, status: Queue[StatusUpdate], store: TaskReader, heartbeats: HeartbeatReader, sender: str, clock: Clock
    ) -> None:
        self._status = status
        self._store = store
        self._heartbeats = heartbeats
        self._sender = sender
        self._clock = clock
        self._lock = threading.Lock()
        self._probes: dict[_Suspicion, _Probe] = {}
        self._number = 0
        self.wakeup: threading.Event = threading.Event()

    def may_blame(self, suspects: Sequence[Suspect]) -> list[Suspect]:
        """Return those of these live agents, or of their tasks, whose reports would have arrived by now."""
        if not suspects:
            return []
        agents = {suspect.agent for suspect in suspects}
        off_the_bus = self._heartbeats.agents_without_bus(agents)
        leases = self._store.leases(agents - off_the_bus)
        blamed = []
        for suspect in suspects:
            attempt = (suspect.task_id, suspect.attempt) if isinstance(suspect, Task) else None
            suspicion = _Suspicion(suspect.agent, suspect.boot, attempt)
            if suspect.agent in off_the_bus:
                blamed.append(suspect)
            elif leases[suspect.agent].get("unready") == CANT_SEND or not self._heartbeats.is_bus_delivering():
                # A marker proves nothing about the agent's own connections, or the topics of output and heartbeats.
                with self._lock:
                    self._probes.pop(suspicion, None)
            elif self._is_proved(suspicion, REQUIRED_ROUND_TRIPS):
                blamed.append(suspect)
        return blamed

    def without_pending_results(self, tasks: Sequence[Task]) -> list[Task]:
        """Return the tasks for which no more reports are expected. The boots of all given tasks must be gone."""
        agents = {task.agent for task in tasks}
        off_the_bus = self._heartbeats.agents_without_bus(agents)
        leases = self._store.leases(agents)
        beats = self._heartbeats.fresh_heartbeats()
        settled = []
        unknown = []
        for task in tasks:
            if task.agent in off_the_bus:
                settled.append(task)
                continue
            # A boot that is gone sends nothing more, so one marker is enough.
            if not self._is_proved(_Suspicion(task.agent, task.boot, is_gone=True), 1):
                continue
            # But the next boot may have found the result on its disk. Its heartbeats then list the attempt.
            next_boot = leases[task.agent].get("boot")
            beat = beats.get(task.agent)
            if not next_boot:
                settled.append(task)
            elif beat is None or beat.boot != next_boot:
                unknown.append(task)
            elif (task.task_id, task.attempt) not in beat.held:
                settled.append(task)
        return settled + self.may_blame(unknown)

    def step(self) -> float:
        now = self._clock.monotonic()
        with self._lock:
            self._probes = {suspicion: probe for suspicion, probe in self._probes.items() if now < probe.forget_at}
            probes = [(suspicion.agent, probe) for suspicion, probe in self._probes.items() if probe.is_open]
        if not probes:
            return SLEEP_UNTIL_WOKEN
        applied = self._store.last_applied()
        self._number += 1
        due = set()
        for agent, probe in probes:
            # A marker is stored under the agent's id with a prefix, so it does not replace the agent's own number. It
            # has the sender in place of a boot, so markers of an earlier leader don't count.
            sender, number = applied.get(MARKER + agent, ("", 0))
            if sender == self._sender and 0 < probe.awaited <= number:
                probe.round_trips += 1
                probe.awaited = 0
                probe.send_at = now + ROUND_TRIP_PAUSE
            elif now >= probe.send_at:
                probe.awaited = probe.awaited or self._number
                probe.send_at = now + MARKER_RESEND_INTERVAL
                due.add(agent)
        if due:
            self._status.put([StatusUpdate(MARKER + agent, self._sender, self._number, ()) for agent in sorted(due)])
        return CHECK_INTERVAL

    def _is_proved(self, suspicion: _Suspicion, round_trips: int) -> bool:
        """Return whether so many markers were sent and stored since the first call with this suspicion."""
        now = self._clock.monotonic()
        with self._lock:
            probe = self._probes.get(suspicion)
            if probe is None or now >= probe.forget_at:
                if suspicion.is_gone:
                    log.info("waiting for the last reports of %s, which is gone", suspicion.agent)
                probe = _Probe()
                self._probes[suspicion] = probe
                self.wakeup.set()
            if probe.is_open:
                probe.forget_at = now + PROBE_TTL
            probe.is_open = probe.round_trips < round_trips
            return not probe.is_open
