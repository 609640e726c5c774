"""Undoes what people have done to the processes of a demo."""

from collections.abc import Mapping
from contextlib import suppress

from dts_tools.demo.engine.snapshot import SystemSnapshot
from dts_tools.demo.engine.worlds import World, alive
from dts_tools.lab.cluster.manual_faults import ManualFaults
from dts_tools.lab.errors import LabError, WrongState


class Repair:
    """Restores the states of members. Without `manual`, it knows only the states that its caller has saved."""

    def __init__(self, world: World, manual: ManualFaults | None) -> None:
        self._world = world
        self._manual = manual
        self._undone = 0

    @property
    def is_due(self) -> bool:
        """Whether somebody has caused a fault since the last repair."""
        return bool(self._new_faults())

    def states(self) -> dict[str, str]:
        """Return the state of each member, in the order in which they start."""
        return {member.name: member.state for member in self._world.members()}

    def restore(self, saved: Mapping[str, str]) -> list[str]:
        """Undo all manual faults, and return to the saved states. Returns the members that had been changed."""
        faults = self._new_faults()
        # A member's first fault has the state that the scenario needs.
        wanted = {**saved, **dict(reversed(faults))}
        if self._manual and faults:
            # A fault that is still under way may be waiting for a server.
            self._return_to({name: state for name, state in wanted.items() if alive(state)})
            self._manual.wait()
        changed = self._return_to(wanted) if wanted else []
        # A further fault may have spoiled this repair. Then the next one covers all of them.
        if self._new_faults() == faults:
            self._undone += len(faults)
        return sorted({*changed, *dict(faults)})

    def _new_faults(self) -> list[tuple[str, str]]:
        return self._manual.read()[self._undone :] if self._manual else []

    def _return_to(self, wanted: Mapping[str, str]) -> list[str]:
        changed = []
        for name, state in self.states().items():
            if kind := _undoing(wanted.get(name, state), state):
                changed.append(name)
                # Somebody may be changing it, or its server, at the same time.
                with suppress(LabError):
                    self._world.fault(kind, name)
        return changed


def manual_faults_of(world: World) -> ManualFaults:
    """Return the manual faults of a demo's own system, which are recorded from the first call on."""
    if world.home is None:
        raise WrongState("a demo needs a system on this machine")
    manual = ManualFaults(world.home)
    manual.begin()
    return manual


def has_recovered(picture: SystemSnapshot) -> bool:
    """Return whether the running agents and schedulers have come back to their servers."""
    down = {member.role for member in picture.members if member.state != "running"}
    if down & {"redis", "zookeeper", "kafka", "cable"}:
        # The scenario itself keeps them away.
        return True
    agents = _running(picture, "agent")
    if not agents <= {name for name, lease in picture.leases.items() if lease.left}:
        return False
    if _running(picture, "manager") and not agents <= set(picture.beats):
        return False
    schedulers = _running(picture, "scheduler")
    if not schedulers:
        return True
    registry = picture.registry
    return registry is not None and registry.leader in schedulers and agents <= set(registry.agents)


def _running(picture: SystemSnapshot, role: str) -> set[str]:
    return {member.name for member in picture.members if member.role == role and member.state == "running"}


def _undoing(before: str, now: str) -> str:
    """Return the fault that restores a member's state; '' if that is not necessary. A frozen one may continue."""
    if alive(before) != alive(now):
        return "start" if alive(before) else "kill"
    return "thaw" if (before, now) == ("running", "frozen") else ""
