"""Checks that each task ends, changes or has a reason to wait: I2."""

from collections.abc import Iterator, Mapping, Set
from dataclasses import dataclass, field

from common.domain.status import Status
from common.features.stage5.flows.phases import OPEN
from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.approvals import open_until
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.doctor.history.invariants import I2, Violation
from dts_tools.doctor.history.records import StoredTask, TaskRecords

WITHIN = 30.0
"""Within how many seconds a task must change, unless it waits for a time."""


@dataclass(frozen=True, slots=True)
class AvailableAgents:
    """The agents that could run tasks now."""

    boots: Mapping[str, str] = field(default_factory=dict)
    """The boot in each agent's lease."""
    room: int = 0
    """How many free slots there are, except on drained agents."""
    slots: Mapping[str, int] = field(default_factory=dict)
    """How many slots each agent has."""
    refusing: Set[tuple[str, str]] = frozenset()
    """The agents that refuse untrusted tasks, each with its boot."""
    project_rooms: Mapping[str, int] = field(default_factory=dict)
    """`room` is for the project `default`, and this for the others. A project at its quota has none."""


def check_liveness(
    life: TaskRecords, agents: AvailableAgents, *, now: float, quiet: FaultPeriods
) -> Iterator[Violation]:
    """Yield a violation if the task waits without a reason. `now` is the store's time."""
    stored = life.stored
    if stored is None or stored.status.final or not life.entries:
        return
    last = life.entries[-1]
    since = max(last.at, *map(to_seconds_or_zero, (stored.due_at, str(last.more.get("retryAt", "")))))
    if stored.status is Status.RUNNING:
        since = max(since, stored.wait_until)
    if expires := open_until(life.entries):
        since = expires
    if now <= quiet.later(since, WITHIN):
        return
    why = "its request for an approval has not expired" if expires else _stuck(stored, agents)
    if why:
        yield Violation(I2, life.task_id, f"{stored.status} for {now - since:.0f} s: {why}", (last.raw,))


def _stuck(stored: StoredTask, agents: AvailableAgents) -> str:
    """Return why it should have changed; '' if it may wait."""
    if stored.status is Status.RUNNING:
        held = agents.boots.get(stored.agent, "")
        return "" if held == stored.boot else f"boot {stored.boot} of {stored.agent} has no lease"
    if stored.status is not Status.PENDING:
        return f"{stored.agent} has not started it, and it was not taken back"
    if stored.held or stored.behind or stored.phase == OPEN:
        # That depends on other tasks: see step_waits.py.
        return ""
    if stored.phase and not stored.waits_for:
        return "no task-manager has resolved it"
    room = agents.project_rooms.get(stored.project, 0) if stored.project else agents.room
    # A history does not say when a rate has woken its task. That may have been a moment ago.
    may_wait = stored.waiting or stored.waits_for or stored.rates
    return f"{room} slots are free" if room > 0 and not may_wait else ""
