"""BlameCheck: decides for all scans whether a missing report is the fault of the agent, or of the bus. Internal."""

import logging
import threading
from collections.abc import Mapping, Sequence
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

    expires_at: float = 0.0
    is_running: bool = True
    round_trips: int = 0
    awaited_marker: int = 0
    """The number of the marker that is on its way, or 0."""
    next_send_at: float = 0.0


class BlameCheck(Service):
    """Lets a scan act against an agent only after checking that the agent's reports can arrive.

    The check sends a marker: an empty update that takes the same way as the agent's reports. Once a task-manager has
    stored its number, all earlier reports are stored, too. No time limit replaces that check.

    Scans ask again in each step, from their own threads, and never wait for the bus. `sender` must differ for each
    instance.
    """

    name = "blame"

    def __init__(
        self, status: Queue[StatusUpdate], store: TaskReader, heartbeats: HeartbeatReader, sender: str, clock: Clock
    ) -> None:
        self._status_queue = status
        self._store = store
        self._heartbeats = heartbeats
        self._sender = sender
        self._clock = clock
        self._lock = threading.Lock()
        self._probes: dict[_Suspicion, _Probe] = {}
        self._marker_number = 0
        self.wakeup: threading.Event = threading.Event()

    def may_blame(self, suspects: Sequence[Suspect]) -> list[Suspect]:
        """Return the suspects (live agents, or their tasks) whose missing reports are not the fault of the bus.

        That is known once enough markers (empty updates) have passed through the same queue as the agent's reports.
        """
        if not suspects:
            return []
        agents = {suspect.agent for suspect in suspects}
        agents_without_bus = self._heartbeats.agents_without_bus(agents)
        leases = self._store.leases(agents - agents_without_bus)
        blamed = []
        for suspect in suspects:
            attempt = (suspect.task_id, suspect.attempt) if isinstance(suspect, Task) else None
            suspicion = _Suspicion(suspect.agent, suspect.boot, attempt)
            if suspect.agent in agents_without_bus:
                blamed.append(suspect)
            elif leases[suspect.agent].get("unready") == CANT_SEND or not self._heartbeats.is_bus_delivering():
                # Markers don't test the agent's own connections, or the topics of output and heartbeats. So begin
                # again when those work.
                with self._lock:
                    self._probes.pop(suspicion, None)
            elif self._has_completed_round_trips(suspicion, REQUIRED_ROUND_TRIPS):
                blamed.append(suspect)
        return blamed

    def without_pending_results(self, tasks: Sequence[Task]) -> list[Task]:
        """Return the tasks for which no more reports are expected. The boots of all given tasks must be gone."""
        agents = {task.agent for task in tasks}
        agents_without_bus = self._heartbeats.agents_without_bus(agents)
        leases = self._store.leases(agents)
        beats = self._heartbeats.fresh_heartbeats()
        without_pending = []
        undecided = []
        for task in tasks:
            if task.agent in agents_without_bus:
                without_pending.append(task)
                continue
            # A boot that is gone sends nothing more, so one marker is enough.
            if not self._has_completed_round_trips(_Suspicion(task.agent, task.boot, is_gone=True), required=1):
                continue
            # But the next boot may have found the result on its disk. Its heartbeats then list it as in flight.
            next_boot_id = leases[task.agent].get("boot")
            beat = beats.get(task.agent)
            if not next_boot_id:
                without_pending.append(task)
            elif beat is None or beat.boot != next_boot_id:
                undecided.append(task)
            elif (task.task_id, task.attempt) not in beat.held:
                without_pending.append(task)
        return without_pending + self.may_blame(undecided)

    def step(self) -> float:
        """Send markers (empty updates) through the status queue of each suspected agent, and count the stored ones."""
        now = self._clock.monotonic()
        with self._lock:
            self._probes = {suspicion: probe for suspicion, probe in self._probes.items() if now < probe.expires_at}
            probes = [(suspicion.agent, probe) for suspicion, probe in self._probes.items() if probe.is_running]
        if not probes:
            return SLEEP_UNTIL_WOKEN
        last_applied = self._store.last_applied()
        self._marker_number += 1
        due_agents = set()
        for agent, probe in probes:
            if self._is_marker_stored(agent, probe, last_applied):
                probe.round_trips += 1
                probe.awaited_marker = 0
                probe.next_send_at = now + ROUND_TRIP_PAUSE
            elif now >= probe.next_send_at:
                probe.awaited_marker = probe.awaited_marker or self._marker_number
                probe.next_send_at = now + MARKER_RESEND_INTERVAL
                due_agents.add(agent)
        if due_agents:
            self._status_queue.put(
                [StatusUpdate(MARKER + agent, self._sender, self._marker_number, ()) for agent in sorted(due_agents)]
            )
        return CHECK_INTERVAL

    def _is_marker_stored(self, agent: str, probe: _Probe, last_applied: Mapping[str, tuple[str, int]]) -> bool:
        """Return whether a task-manager has stored the marker that the probe waits for, or a later one."""
        # A marker is stored under the agent's id with a prefix, so it does not replace the agent's own number. It has
        # the sender in place of a boot id, so markers of an earlier leader don't count.
        sender, stored_number = last_applied.get(MARKER + agent, ("", 0))
        return sender == self._sender and 0 < probe.awaited_marker <= stored_number

    def _has_completed_round_trips(self, suspicion: _Suspicion, required: int) -> bool:
        """Return whether the required number of markers were sent and stored for this suspicion.

        The first call starts a probe, whose markers `step` sends.
        """
        now = self._clock.monotonic()
        with self._lock:
            probe = self._probes.get(suspicion)
            if probe is None or now >= probe.expires_at:
                if suspicion.is_gone:
                    log.info("waiting for the last reports of %s, which is gone", suspicion.agent)
                probe = _Probe()
                self._probes[suspicion] = probe
                self.wakeup.set()
            if probe.is_running:
                probe.expires_at = now + PROBE_TTL
            probe.is_running = probe.round_trips < required
            return not probe.is_running
