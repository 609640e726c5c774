"""Adds `onAgentLost: wait` to a boot of an agent."""

import json
import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from common.contracts import Report
from common.features.stage5.fields import WAIT
from common.process.service import Service
from stage1_mvp.agent.process import AgentProcess
from stage2_zk.agent.inbox import AssignedAttempts, RequestStart
from stage5_ops.agents.unreachable.agent.boots import BootRecords
from stage5_ops.agents.unreachable.agent.machine import machine_identity, seconds_suspended
from stage5_ops.agents.unreachable.agent.outage import OutageGuard
from stage5_ops.agents.unreachable.agent.reconnect import Confirm, Reconnection
from stage5_ops.agents.unreachable.agent.unused_grants import UnusedGrants

log = logging.getLogger("dts.outage")


@dataclass(frozen=True, slots=True)
class WaitSupport:
    """What the boot must use from now on."""

    start: RequestStart
    """For its inbox."""
    on_deadline: Callable[[float], None]
    """For `AgentProcess.create_lease_keeper`."""
    services: Sequence[Service]
    """To start before all others, so that they stop after the last task."""
    reporting: Callable[[Report], Sequence[Service]]
    """Returns the services that need the boot's report."""


def support_wait(
    process: AgentProcess,
    assigned: AssignedAttempts,
    start: RequestStart,
    confirm: Confirm,
    on_ended: Callable[[], None] = lambda: None,
) -> WaitSupport:
    """Let this boot run `wait` tasks. Call it before `process.lease`. Different threads call `start` and `confirm`.

    Kills what dead boots have left running, which may block for seconds. `on_ended` is called at the end of the boot,
    if it is certain that none of its processes is left.
    """
    resources, settings = process.resources, process.resources.settings
    guard = OutageGuard(process, start, seconds_suspended)
    process.survivor, process.running_attempts.on_added, process.running_attempts.on_ended = (
        guard,
        guard.added,
        guard.ended,
    )
    records = BootRecords(settings.home / "boots" / resources.member, resources.boot_id, machine_identity())
    process.supported_task_fields.append(WAIT)
    process.lease_fields["grace"] = str(settings.grace)
    # Again for each try, because the boot before may be ending just now.
    process.before_retry = lambda: process.lease_fields.update(_earlier_boots(process, records))
    process.before_retry()
    recorder = _Recorder(process, records, guard, on_ended)
    process.before_exit = recorder.note_end
    reconnection = Reconnection(guard, confirm, resources.member, resources.boot_id)
    grants = UnusedGrants(guard.start, assigned, process.running_attempts.in_flight_keys, resources.clock)
    return WaitSupport(grants.start, guard.on_deadline, [recorder, guard, reconnection], grants.reporting)


def _earlier_boots(process: AgentProcess, records: BootRecords) -> dict[str, str]:
    """Return the fields of the lease that say which boots have ended, and which of their tasks have a result."""
    ended = records.proofs(process.fence_link.last_kill)
    try:
        # Without this list, the proof could release a finished task before its result arrives, and it would run again.
        spooled = sorted({finished.task.task_id for finished in process.spool.read_unreported_results()})
    except OSError as error:
        log.warning("the results of earlier boots can't be read: %s", error)
        return {}
    return {"ended": json.dumps(ended), "spooled": json.dumps(spooled)}


class _Recorder(Service):
    """Writes the record of the boot, which has its lease and its control groups by now."""

    name = "boot-record"

    def __init__(
        self, process: AgentProcess, records: BootRecords, guard: OutageGuard, on_ended: Callable[[], None]
    ) -> None:
        self._process, self._records, self._guard = process, records, guard
        self._on_ended = on_ended
        self._opened = False

    def step(self) -> float:
        if not self._opened:
            self._opened = True
            self._records.open(self._process.process_groups.bases)
        return 3600.0

    def note_end(self) -> None:
        """Record that all tasks have ended, if that is certain. Call it when no task can start any more."""
        if self._all_ended():
            self._records.ended()

    def close(self) -> None:
        self.note_end()
        self._records.leave()
        if self._all_ended():
            self._on_ended()

    def _all_ended(self) -> bool:
        return not self._process.running_attempts.busy_slots() and self._guard.all_certain

    def after_crash(self) -> None:
        self._records.leave()
