"""Lets a task-manager die at a crash point of steps and followers."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from common.process.failpoints import VARIABLE
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.until import until
from tests.chaos.faults import WITHIN, FaultInjector, FaultKind, InjectedFault, Injector

POINTS = ("step-decided", "items-admitted", "items-created", "items-collected", "child-run-created", "follower-started")
CRASHES = {FaultKind("manager", f"dies at {point}"): point for point in POINTS}
PLAN = "crash-plan"


def crash_settings(folder: Path) -> dict[str, str]:
    return {VARIABLE: f"@{folder / PLAN}"}


@contextmanager
def planned(folder: Path, point: str, action: str) -> Iterator[Path]:
    """Arm a crash point during the block. Yields the file that the first process creates when it gets there."""
    draft, reached = folder / f"{PLAN}.new", folder / f"crashed-{time.time()}"
    draft.write_text(f"{point}:{action}:{reached}")
    plan = draft.replace(folder / PLAN)
    try:
        yield reached
    finally:
        plan.unlink()


class Crashes:
    """For a cluster with the `crash_settings` of this folder. `others` injects all other kinds of faults."""

    def __init__(self, cluster: Cluster, folder: Path, healer: FaultInjector, others: Injector) -> None:
        self._cluster, self._folder, self._healer, self._others = cluster, folder, healer, others

    def strike(self, kind: FaultKind) -> InjectedFault:
        if kind not in CRASHES:
            return self._others.strike(kind)
        begun = time.time()
        with planned(self._folder, CRASHES[kind], "kill") as reached:
            until(lambda: reached.exists() and self._dead(), 3 * WITHIN, every=0.1, what=f"the fault '{kind}'")
        manager = self._dead()[0]
        self._healer.heal(manager)
        return InjectedFault(kind, manager, begun, time.time())

    def _dead(self) -> list[str]:
        return [member.name for member in self._cluster.members() if (member.role, member.state) == ("manager", "dead")]
