"""Injects faults into the agent, and measures when its tasks had ended and ran again."""

import os
import random
import signal
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from dts_tools.doctor.history.records import JournalLine
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.until import until
from tests.stage1.processes import gone
from tests.support.journal import ENDLESS_AT_FIRST, Journal, uptime
from tests.support.queue_client import QueueClient

AGENT = "agent-1"
HELD = 3
"""How many tasks certainly run during each fault, in addition to the load."""
WITHIN = 30.0
"""The time limit in seconds for expected events."""
TICKS = os.sysconf("SC_CLK_TCK")


@dataclass(frozen=True, slots=True)
class FaultResult:
    """One fault and its measured effects. Times are in seconds."""

    kind: str
    dead_after: float
    """From the fault until the last process of a task had ended."""
    lease_left: float
    """The remaining time of the agent's lease then; negative if it had expired."""
    back_after: float
    """From the fault until the new process of the agent started."""
    again_after: float
    """From that start until all interrupted tasks ran again."""


@dataclass(frozen=True, slots=True)
class ChaosTarget:
    """The system and the agent."""

    cluster: Cluster
    queue_client: QueueClient
    journal: Journal
    rng: random.Random

    @property
    def lease_left(self) -> float:
        """Return the remaining time of the lease in seconds; negative if there is none."""
        return float(str(self.queue_client.redis.pttl(self.queue_client.keys.agent(AGENT)))) / 1000

    @property
    def boot(self) -> str:
        return str(self.queue_client.redis.hget(self.queue_client.keys.agent(AGENT), "boot") or "")

    def noted(self, what: str, task_ids: Sequence[str], attempt: int) -> list[JournalLine]:
        """Wait until each of these tasks has a journal line for that attempt, and return the lines."""

        def there() -> list[JournalLine]:
            lines = [line for line in self.journal.lines() if line.what == what and line.attempt == attempt]
            found = [line for line in lines if line.task_id in task_ids]
            return found if len(found) >= len(task_ids) else []

        return until(there, WITHIN, what=f"{what} of attempt {attempt} of {', '.join(task_ids)}")


BLOWS: dict[str, Callable[[Cluster], None]] = {
    # The fence survives, ends the tasks and restarts the agent.
    "agent killed": lambda cluster: cluster.member(AGENT).body.send(signal.SIGKILL),
    # Without its fence, the agent ends with all its tasks. The caller restarts both.
    "fence killed": lambda cluster: cluster.fault("kill", AGENT),
    # The frozen agent can't end its tasks. The fence does that before the lease expires, and restarts the agent.
    "agent frozen": lambda cluster: cluster.member(AGENT).body.send(signal.SIGSTOP),
}


def inject_fault(scene: ChaosTarget, kind: str) -> tuple[FaultResult, list[str], list[str]]:
    """Inject a fault. Returns the measurements, the ids of the tasks, and violations.

    Raises WaitTimeout if the agent or its tasks do not return.
    """
    queue_client, journal = scene.queue_client, scene.journal
    ids = queue_client.push_many([journal.task(ENDLESS_AT_FIRST, meanwhile=journal.daemon)] * HELD)
    pids = [line.pid for what in ("start", "daemon") for line in scene.noted(what, ids, 1)]
    _random_wait(scene)

    boot, at = scene.boot, uptime()
    BLOWS[kind](scene.cluster)
    dead_at, lease_left, wrong = _watched(scene, boot, pids)

    if scene.cluster.member(AGENT).state == "dead":
        scene.cluster.start(AGENT)
    until(lambda: scene.boot not in ("", boot), WITHIN, what="a new boot")
    back_at = scene.cluster.member(AGENT).body.started / TICKS
    again_at = max(line.at for line in scene.noted("start", ids, 2))
    seen = FaultResult(kind, dead_at - at, lease_left, back_at - at, again_at - back_at)
    return seen, ids, [f"{kind}: {sentence}" for sentence in wrong]


def _random_wait(scene: ChaosTarget) -> None:
    """Wait for a random time."""
    moment = uptime() + scene.rng.random() * 0.3
    until(lambda: uptime() >= moment, every=0.001)


def _watched(scene: ChaosTarget, boot: str, pids: Sequence[int]) -> tuple[float, float, list[str]]:
    """Return when the last of these processes had ended, the lease's remaining time, and which outlived it."""
    outlived: set[int] = set()

    def dead() -> bool:
        # Read the lease first: processes that are alive after that were alive when others might have started the task.
        over = scene.boot != boot
        alive = [pid for pid in pids if not gone(pid)]
        outlived.update(alive if over else ())
        return not alive

    until(dead, WITHIN, every=0.001, what="the end of all processes")
    dead_at, left = uptime(), scene.lease_left if scene.boot == boot else -1.0
    return dead_at, left, [f"{len(outlived)} processes outlived the lease"] if outlived else []
