"""BusDelayCheck: decides for all scans whether a missing report is the fault of the agent, or of the bus.

It sends markers: numbered, empty test messages, through the same queue as the agent's reports. A marker that reaches
the store has made a round trip, and proves that all earlier reports have arrived. A probe is one such test, of one or
more round trips. A boot is one run of an agent, from one start to the next.
"""

import logging
import threading
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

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


class _ProbeKey(NamedTuple):
    """The agent's boot, or the attempt, whose report is missing."""

    agent: str
    boot: str
    attempt: tuple[str, int] | None = None
    is_gone: bool = False


@dataclass
class _Probe:
    """The progress of one test of an agent's status queue. Times are monotonic."""

    expires_at: float = 0.0
    is_running: bool = True
    round_trips: int = 0
    awaited_number: int = 0
    """The number of the marker that is on its way, or 0."""
    next_send_at: float = 0.0


class BusDelayCheck(Service):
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
        """Set up a check for delays in the queue `status`. It sends markers: numbered, empty test messages.

        `sender` is the sender id in the markers. It differs for each term of a leader.
        """
        self._status_queue = status
        self._store = store
        self._heartbeats = heartbeats
        self._term_id = sender
        self._clock = clock
        self._lock = threading.Lock()
        self._probes: dict[_ProbeKey, _Probe] = {}
        """The tests in progress: one for each agent or attempt whose report is missing."""
        self._last_marker_number = 0
        self.wakeup: threading.Event = threading.Event()
        """Wakes this service when a new test begins."""

    def without_bus_delay[Suspect: Task | Candidate](self, suspects: Sequence[Suspect]) -> list[Suspect]:
        """Return the late agents or tasks for which a delay of the message bus is ruled out.

        An agent is silent, or has not started a task. It may be broken, or the bus may be. The agent is blamed only
        after REQUIRED_ROUND_TRIPS markers have passed through the same queue as its reports. One would not be enough:
        after an outage, a healthy agent needs time to reconnect. This never waits, so ask again in each step.
        """
        if not suspects:
            return []
        agents = {suspect.agent for suspect in suspects}
        direct_agents = self._heartbeats.agents_without_bus(agents)
        leases = self._store.leases(agents - direct_agents)
        confirmed = []
        for suspect in suspects:
            if suspect.agent in direct_agents:
                # This agent sends its reports another way, so the bus can't have delayed them.
                confirmed.append(suspect)
                continue
            attempt = (suspect.task_id, suspect.attempt) if isinstance(suspect, Task) else None
            key = _ProbeKey(suspect.agent, suspect.boot, attempt)
            # In the field "unready" of its lease, an agent stores why it can't work.
            agent_cannot_reach_bus = leases[suspect.agent].get("unready") == CANT_SEND
            if agent_cannot_reach_bus or not self._heartbeats.is_bus_delivering():
                # The bus is at fault. Discard the test's progress, so that it starts over after the outage.
                with self._lock:
                    self._probes.pop(key, None)
            elif self._has_completed_round_trips(key, REQUIRED_ROUND_TRIPS):
                confirmed.append(suspect)
        return confirmed

    def without_pending_results(self, tasks: Sequence[Task]) -> list[Task]:
        """Of these tasks, whose boots are gone, return those that can be requeued because no result is on its way.

        An agent finishes a task and dies. If the leader requeued the task at once, it would run twice, although its
        result may still be in one of two places:

        1. On the bus. That is ruled out once a marker, sent later through the same queue, has reached the store.
        2. On the agent's disk. If the agent has restarted, it sends that result, and lists the attempt in its
           heartbeats until the result is stored.
        """
        agents = {task.agent for task in tasks}
        agents_without_bus = self._heartbeats.agents_without_bus(agents)
        leases = self._store.leases(agents)
        beats = self._heartbeats.fresh_heartbeats()
        without_pending = []
        undecided = []  # the agent has restarted, but no heartbeat of the new boot has arrived
        for task in tasks:
            # No report of such an agent can be on the bus.
            if task.agent in agents_without_bus:
                without_pending.append(task)
                continue
            # Case 1. A boot that is gone sends nothing more, so one marker is enough.
            gone_boot = _ProbeKey(task.agent, task.boot, is_gone=True)
            if not self._has_completed_round_trips(gone_boot, required=1):
                continue
            # Case 2. The agent's next boot may have found the result on disk.
            next_boot_id = leases[task.agent].get("boot")
            beat = beats.get(task.agent)
            if not next_boot_id:  # The agent has not restarted.
                without_pending.append(task)
            elif beat is None or beat.boot != next_boot_id:
                undecided.append(task)
            elif (task.task_id, task.attempt) not in beat.held:
                without_pending.append(task)
        # Stop waiting for the heartbeat of a new boot once it is clear that the bus is not what delays it.
        return without_pending + self.without_bus_delay(undecided)

    def step(self) -> float:
        """Send markers (test messages) through the status queue of each late agent, and count those that arrive.

        A marker that reaches the store counts as one round trip. After a pause, the next marker is sent.
        """
        now = self._clock.monotonic()
        with self._lock:
            self._probes = {key: probe for key, probe in self._probes.items() if now < probe.expires_at}
            probes = [(key.agent, probe) for key, probe in self._probes.items() if probe.is_running]
        if not probes:
            return SLEEP_UNTIL_WOKEN
        last_stored_updates = self._store.last_applied()
        self._last_marker_number += 1
        due_agents = set()
        for agent, probe in probes:
            if self._is_marker_stored(agent, probe.awaited_number, last_stored_updates):
                probe.round_trips += 1
                probe.awaited_number = 0
                probe.next_send_at = now + ROUND_TRIP_PAUSE
            elif now >= probe.next_send_at:
                # Send the next marker, or repeat one that has not arrived. If marker 5 is slow and we send 9, keep
                # waiting for 5: either one completes the round trip.
                probe.awaited_number = probe.awaited_number or self._last_marker_number
                probe.next_send_at = now + MARKER_RESEND_INTERVAL
                due_agents.add(agent)
        if due_agents:
            self._send_markers(sorted(due_agents))
        return CHECK_INTERVAL

    def _send_markers(self, agents: Sequence[str]) -> None:
        # The prefix MARKER keeps the markers apart from the agent's own updates.
        markers = [StatusUpdate(MARKER + agent, self._term_id, self._last_marker_number, ()) for agent in agents]
        self._status_queue.put(markers)

    def _is_marker_stored(self, agent: str, number: int, last_stored_updates: Mapping[str, tuple[str, int]]) -> bool:
        """Return whether the marker (a test message) with this number, or a later one, has reached the store."""
        was_sent = number > 0
        # The store has the last update of each sender. An agent's markers use the sender name MARKER + agent.
        sent_by, stored_number = last_stored_updates.get(MARKER + agent, ("", 0))
        # Each leader counts from 1, so the number of an earlier leader proves nothing.
        return was_sent and sent_by == self._term_id and stored_number >= number

    def _has_completed_round_trips(self, key: _ProbeKey, required: int) -> bool:
        """Return whether `required` test messages have passed through the agent's queue to the store.

        Never waits: the first call starts the test (a probe) in the background, and later calls read its progress.
        """
        now = self._clock.monotonic()
        with self._lock:
            probe = self._probes.get(key)
            if probe is None or now >= probe.expires_at:
                if key.is_gone:
                    log.info("waiting for the last reports of %s, which is gone", key.agent)
                probe = _Probe()
                self._probes[key] = probe
                self.wakeup.set()
            if probe.is_running:
                # Keep an unfinished test alive as long as a scan asks for it. A finished test is not extended: it shows
                # only that the bus worked back then, so after PROBE_TTL a new test starts.
                probe.expires_at = now + PROBE_TTL
            is_complete = probe.round_trips >= required
            probe.is_running = not is_complete
            return is_complete
