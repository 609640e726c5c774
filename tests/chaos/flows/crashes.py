"""Lets a task-manager die at a crash point of steps and followers."""

import time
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


class Crashes:
    """For a cluster with the `crash_settings` of this folder. `others` injects all other kinds of faults."""

    def __init__(self, cluster: Cluster, folder: Path, healer: FaultInjector, others: Injector) -> None:
        self._cluster, self._folder, self._healer, self._others = cluster, folder, healer, others

    def strike(self, kind: FaultKind) -> InjectedFault:
        if kind not in CRASHES:
            return self._others.strike(kind)
        begun, draft = time.time(), self._folder / f"{PLAN}.new"
        reached = self._folder / f"crashed-{begun}"
        draft.write_text(f"{CRASHES[kind]}:kill:{reached}")
        plan = draft.replace(self._folder / PLAN)
        try:
            until(lambda: reached.exists() and self._dead(), 3 * WITHIN, every=0.1, what=f"the fault '{kind}'")
        finally:
            plan.unlink()
        manager = self._dead()[0]
        self._healer.heal(manager)
        return InjectedFault(kind, manager, begun, time.time())

    def _dead(self) -> list[str]:
        return [member.name for member in self._cluster.members() if (member.role, member.state) == ("manager", "dead")]
