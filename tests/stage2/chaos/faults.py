"""Injects faults into a stage 2 under load, and measures how soon another scheduler leads and tasks run elsewhere."""

import random
import signal
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from dts_tools.doctor.history.records import JournalLine
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.stages import CABLE
from dts_tools.lab.until import until
from tests.stage1.processes import gone
from tests.support.journal import ENDLESS_AT_FIRST, Journal, uptime
from tests.support.queue_client import QueueClient

HELD = 6
"""How many tasks certainly run during a fault of an agent, in addition to the load. Each agent has some of them."""
PROBES = 12
"""How many tasks show that the system works: some for each agent."""
AGENT_CUT_OFF = "agent cut off"
WITHIN = 30.0
"""The time limit in seconds for expected events."""


@dataclass(frozen=True, slots=True)
class FaultResult:
    """One fault and its measured effects. Times are seconds after the fault."""

    kind: str
    after: float
    """Until the next task was assigned, or the first interrupted task ran elsewhere."""
    all_after: float
    """Until this was the case for all of them."""
    dead_after: float = 0.0
    """Until the last process of the agent's tasks had ended."""
    task_ids: Sequence[str] = ()
    wrong: Sequence[str] = field(default_factory=tuple)


@dataclass(frozen=True, slots=True)
class ChaosTarget:
    """The system under test."""

    cluster: Cluster
    queue_client: QueueClient
    journal: Journal
    rng: random.Random

    @property
    def far(self) -> str:
        """Return the agent that can be disconnected."""
        return next(member.name for member in self.cluster.members() if member.through)

    def boot(self, agent: str) -> str:
        """Return the boot that holds the agent's lease, or ''."""
        return str(self.queue_client.redis.hget(self.queue_client.keys.agent(agent), "boot") or "")

    def started(self, task_ids: Sequence[str], attempt: int, *, all_of_them: bool = True) -> list[JournalLine]:
        """Wait until the journal has a start line for each task (of this attempt, if given), and return the lines."""

        def there() -> list[JournalLine]:
            lines = [line for line in self.journal.lines() if (line.what, line.attempt) == ("start", attempt)]
            found = [line for line in lines if line.task_id in task_ids]
            return found if len(found) >= (len(task_ids) if all_of_them else 1) else []

        return until(there, WITHIN, every=0.01, what=f"attempt {attempt} of {', '.join(task_ids)}")


def fail_leader(scene: ChaosTarget, kind: str) -> FaultResult:
    """Inject a fault into the leader, and measure when another scheduler assigns the next task."""
    cluster, queue_client = scene.cluster, scene.queue_client
    leader = cluster.meant("leader")
    _random_wait(scene)
    at = queue_client.redis.time()
    verb = {"leader killed": "kill", "leader frozen": "freeze", "leader stopped": "stop"}[kind]
    if verb == "kill":
        # Take the time now, because detecting the new state takes a while.
        cluster.member(leader).process.send(signal.SIGKILL)
    elif verb == "freeze":
        cluster.member(leader).process.send(signal.SIGSTOP)
    else:
        cluster.member(leader).process.send(signal.SIGTERM)
    task_ids: list[str] = []
    given = _given(scene, task_ids, leader)
    if verb == "freeze":
        cluster.fault("thaw", leader)
    else:
        until(lambda: cluster.member(leader).state != "running", WITHIN)
        cluster.start(leader)
    after = given - (at[0] + at[1] / 1e6)
    return FaultResult(kind, after, after, task_ids=task_ids)


def _given(scene: ChaosTarget, task_ids: list[str], former: str) -> float:
    """Return when another leader first assigned a task, from the histories. Records the ids of the submitted tasks."""

    def there() -> float:
        # Submit tasks repeatedly, because a stopping leader may still assign some.
        task_ids.extend(scene.queue_client.push_many([scene.journal.task()]))
        histories = [scene.queue_client.store.history(task_id) for task_id in task_ids]
        given = [entry for history in histories for entry in history if entry["verb"] == "assign"]
        moments = [datetime.fromisoformat(entry["at"]).timestamp() for entry in given if entry["by"] != former]
        return min(moments, default=0.0)

    return until(there, WITHIN, every=0.05, what=f"a task to be assigned by another leader than {former}")


def fail_agent(scene: ChaosTarget, kind: str) -> FaultResult:
    """Inject a fault into an agent with running tasks, and measure when they run elsewhere."""
    cluster, queue_client = scene.cluster, scene.queue_client
    _all_are_given_work(scene)
    ids = queue_client.push_many([scene.journal.task(ENDLESS_AT_FIRST)] * HELD)
    lines = scene.started(ids, 1)
    held = {queue_client.task(task_id).agent for task_id in ids}
    agent = scene.far if kind == AGENT_CUT_OFF else scene.rng.choice(sorted(held))
    hit = [task_id for task_id in ids if queue_client.task(task_id).agent == agent]
    pids = [line.pid for line in lines if line.task_id in hit]
    _random_wait(scene)

    boot, at = scene.boot(agent), uptime()
    if kind == "agent killed":
        # Kill its fence, too, like a crash of the machine.
        cluster.fault("kill", agent)
    elif kind == AGENT_CUT_OFF:
        cluster.fault("freeze", CABLE.name)
    else:
        cluster.member(agent).body.send(signal.SIGSTOP)
    dead_at, outlived = _watched(scene, agent, boot, pids)
    first = min(line.at for line in scene.started(hit, 2, all_of_them=False))
    last = max(line.at for line in scene.started(hit, 2))
    if kind == AGENT_CUT_OFF:
        cluster.fault("thaw", CABLE.name)
    if cluster.member(agent).state == "dead":
        cluster.start(agent)
    until(lambda: scene.boot(agent) not in ("", boot), WITHIN, what=f"a new boot of {agent}")
    for task_id in set(ids) - set(hit):
        queue_client.store.cancel([task_id], "chaos")
    until(lambda: not any(queue_client.task(task_id).status == "RUNNING" for task_id in ids), WITHIN)
    return FaultResult(kind, first - at, last - at, dead_at - at, hit, [f"{kind}: {sentence}" for sentence in outlived])


def _all_are_given_work(scene: ChaosTarget) -> None:
    """Return whether all agents get tasks again.

    Agents with frequent faults get none for a minute, and the leader may not know a restarted one yet.
    """
    queue_client = scene.queue_client
    agents = {member.name for member in scene.cluster.members() if member.role == "agent"}
    given: set[str] = set()

    def all_of_them() -> bool:
        for agent in queue_client.store.cordoned_agents():
            queue_client.store.resume(agent, "chaos")
        ids = queue_client.push_many([scene.journal.task()] * PROBES)
        scene.started(ids, 1)
        given.update(queue_client.task(task_id).agent for task_id in ids)
        return given >= agents

    until(all_of_them, WITHIN, what="every agent to get tasks")


def _watched(scene: ChaosTarget, agent: str, boot: str, pids: Sequence[int]) -> tuple[float, list[str]]:
    """Return when the last of these processes had ended, and which outlived the lease."""
    outlived: set[int] = set()

    def dead() -> bool:
        # Read the lease first: processes that are alive after that were alive when others might have started the task.
        over = scene.boot(agent) != boot
        alive = [pid for pid in pids if not gone(pid)]
        outlived.update(alive if over else ())
        return not alive

    until(dead, WITHIN, every=0.002, what="the end of all processes")
    return uptime(), [f"{len(outlived)} processes outlived the lease"] if outlived else []


def fail_manager(scene: ChaosTarget, kind: str) -> FaultResult:
    """Kill a task-manager, and measure when the updates of all agents are stored again."""
    managers = [member.name for member in scene.cluster.members() if member.role == "manager"]
    manager = scene.rng.choice(managers)
    _random_wait(scene)
    at = scene.queue_client.redis.time()
    scene.cluster.member(manager).process.send(signal.SIGKILL)
    seen = _written(scene, kind, at)
    until(lambda: scene.cluster.member(manager).state == "dead", WITHIN)
    scene.cluster.start(manager)
    return seen


def fail_broker(scene: ChaosTarget, kind: str) -> FaultResult:
    """Kill the broker, restart it, and measure when everything works again."""
    _random_wait(scene)
    scene.cluster.fault("kill", "kafka")
    _random_wait(scene)
    scene.cluster.start("kafka")
    return _written(scene, kind, scene.queue_client.redis.time())


def _written(scene: ChaosTarget, kind: str, at: tuple[int, int]) -> FaultResult:
    """Push some tasks, and return when the first and the last of them are known to have ended."""
    ids = scene.queue_client.push_many([scene.journal.task()] * PROBES)
    ends = [
        datetime.fromisoformat(task.updated_at).timestamp()
        for task in scene.queue_client.succeeded(*ids, within=WITHIN)
    ]
    since = at[0] + at[1] / 1e6
    return FaultResult(kind, min(ends) - since, max(ends) - since, task_ids=ids)


def _random_wait(scene: ChaosTarget) -> None:
    """Wait for a random time."""
    moment = uptime() + scene.rng.random() * 0.5
    until(lambda: uptime() >= moment, every=0.001)


ON_THE_BUS: Mapping[str, Callable[[ChaosTarget, str], FaultResult]] = {
    "manager killed": fail_manager,
    "broker killed": fail_broker,
}
"""Additional faults for stages with a message bus."""
BLOWS: Mapping[str, Callable[[ChaosTarget, str], FaultResult]] = {
    "leader killed": fail_leader,
    "leader frozen": fail_leader,
    "leader stopped": fail_leader,
    "agent killed": fail_agent,
    "agent frozen": fail_agent,
}
BEHIND_A_CABLE: Mapping[str, Callable[[ChaosTarget, str], FaultResult]] = {AGENT_CUT_OFF: fail_agent}
"""Additional faults for stages whose agent can be disconnected from the servers."""
