"""Probe: a check of a running system. It has the expected value, and the command that shows the real one.

The claims of a scenario use probes, so each can show "expected", "got" and the command. They are in
`dts_tools/demo/probes/`, by subject. A probe passes only on evidence: never on a task that does not exist yet,
or on an empty set.
"""

from collections.abc import Callable, Mapping, Sized
from dataclasses import dataclass, field
from typing import Any

from dts_tools.demo.engine.names import ScenarioNames
from dts_tools.demo.engine.snapshot import SystemSnapshot

NO_TASK, NO_REGISTRY = "no such task", "no registry"
"""What a probe sees if its subject is missing. An empty value could be the expected one."""


@dataclass(frozen=True, slots=True)
class SystemSize:
    """How many processes a system should have."""

    roles: Mapping[str, int]
    """The numbers for agent, scheduler and manager."""
    processes: int
    """The number of all processes of dts, including task-apis."""


@dataclass(frozen=True, slots=True)
class Probe:
    """It passes if the value that it reads equals the expected one."""

    see: Callable[[SystemSnapshot], Any]
    expect: Any
    ask: Callable[[ScenarioNames], str]
    """The command that shows this value."""
    local: bool = False
    """Whether it works while Redis is unavailable."""
    about: Callable[[SystemSnapshot], Mapping[str, object]] = lambda _: {}
    """Values for the text of the claim, such as the number of a term."""
    nearby: bool = False
    """Whether it reads processes or log files, which can be seen only in a cluster on this machine."""
    counts_messages: bool = False
    """Whether it needs the number of messages on the bus, which a custom bus may not know."""
    resized: Callable[[SystemSize], Probe] | None = field(default=None, kw_only=True)
    """Returns the probe for a system of another size than the demo's; None if the size does not matter."""
    label: str = field(default="", kw_only=True)
    """What its value means. `all_of` shows it, because a bare yes or no can't be understood among other values."""

    def seen(self, picture: SystemSnapshot) -> Any:
        """Return the value. If it can't be read, return the reason, which never equals an expected value."""
        return self.see(picture) if self.readable(picture) else picture.away

    def readable(self, picture: SystemSnapshot) -> bool:
        """Return whether the picture has what the probe reads."""
        return self.local or not picture.away

    def passes(self, picture: SystemSnapshot) -> bool:
        """Return whether the value is the expected one."""
        return bool(self.seen(picture) == self.expect)


def all_of(*probes: Probe) -> Probe:
    """Return a probe that passes if all these pass at the same moment."""
    at_least_one(probes)
    return Probe(
        lambda picture: [_labelled(probe, probe.see(picture)) for probe in probes],
        [_labelled(probe, probe.expect) for probe in probes],
        lambda names: " ; ".join(probe.ask(names) for probe in probes),
        local=all(probe.local for probe in probes),
        nearby=any(probe.nearby for probe in probes),
    )


def _labelled(probe: Probe, value: Any) -> Any:
    return {probe.label: value} if probe.label else value


def at_least_one[Subjects: Sized](subjects: Subjects) -> Subjects:
    """Return `subjects`. Raises ValueError if it is empty, because a claim about nothing is always true."""
    if not subjects:
        raise ValueError("a probe needs at least one thing to check")
    return subjects
