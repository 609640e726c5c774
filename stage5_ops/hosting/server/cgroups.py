"""Gives the local agent a control group of its own, as a systemd unit does for other agents.

In cgroup v2, a group that has processes can't limit the memory of its subgroups. So the agent can't share its group
with the other parts of the server.
"""

import os
from contextlib import suppress
from pathlib import Path

from common.executors.containment.cgroups import hierarchies


def vacate_own_group() -> Path | None:
    """If this process is alone in a group that it may change, move into a subgroup. Returns the vacated group."""
    with suppress(OSError, ValueError, IndexError, StopIteration):
        group = next(hierarchy for hierarchy in hierarchies() if not hierarchy.controllers and hierarchy.writable)
        if (group.directory / "cgroup.procs").read_text().split() == [str(os.getpid())]:
            _enter(group.directory / "server")
            for controller in group.limits():
                (group.directory / "cgroup.subtree_control").write_text(f"+{controller}")
            return group.directory
    return None


def enter_agent_group(vacated: Path) -> None:
    """Move into a new subgroup, and remove the empty ones of earlier agents. A used one would accept no process."""
    for earlier in sorted(vacated.glob("agent-*/**/"), reverse=True):
        with suppress(OSError):
            earlier.rmdir()
    # If this fails, the agent logs which limits it can't enforce.
    with suppress(OSError):
        _enter(vacated / f"agent-{os.getpid()}")


def _enter(group: Path) -> None:
    group.mkdir(exist_ok=True)
    (group / "cgroup.procs").write_text(str(os.getpid()))
