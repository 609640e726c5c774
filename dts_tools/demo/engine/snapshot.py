"""SystemSnapshot: the state of a running system at one moment. Panels show it, and claims are checked with it.

It contains what a client would show: the fields of hashes, the lengths of queues, process ids.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from common.contracts import QueueStats
from common.domain.messages import Heartbeat
from dts_tools.demo.engine.metrics import MetricSample
from dts_tools.demo.engine.names import ScenarioNames

Fields = Mapping[str, str]


@dataclass(frozen=True, slots=True)
class TaskSnapshot:
    """A task's hash and history in Redis; both are empty if the task does not exist."""

    fields: Fields = field(default_factory=dict)
    history: Sequence[Mapping[str, Any]] = ()
    log: str = ""
    """The end of the output of its latest attempt."""

    @property
    def id(self) -> str:
        return self.fields.get("taskId", "")

    @property
    def status(self) -> str:
        return self.fields.get("status", "")

    @property
    def verbs(self) -> list[str]:
        """The verbs of its history, in order."""
        return [str(entry.get("verb", "")) for entry in self.history]

    def agent_of(self, attempt: int) -> str:
        """Return the agent of this attempt; '' if it had none."""
        given = (entry for entry in self.history if (entry.get("verb"), entry.get("attempt")) == ("assign", attempt))
        return next((str(entry.get("agent", "")) for entry in given), "")

    @property
    def epochs(self) -> list[int]:
        """The terms in which it was assigned, in order."""
        return [int(entry["epoch"]) for entry in self.history if entry.get("epoch")]

    @property
    def trail(self) -> list[str]:
        """Its statuses, in order."""
        return [str(entry.get("to", "")) for entry in self.history]


@dataclass(frozen=True, slots=True)
class QueueSnapshot:
    """A queue: its key, its length, and some of its elements, the next one first."""

    key: str
    length: int
    head: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class LeaseSnapshot:
    """An agent's lease. After its end, `fields` is empty and `left` is 0."""

    agent: str
    fields: Fields
    left: float = 0.0
    """Seconds until it expires."""


@dataclass(frozen=True, slots=True)
class MemberSnapshot:
    """A member of the cluster: running, frozen, stopped or dead. Without a process, its pid is 0."""

    name: str
    role: str
    pid: int
    state: str


@dataclass(frozen=True, slots=True)
class ElectionNode:
    """A scheduler's node below /scheduler/election in ZooKeeper."""

    name: str
    """Like scheduler-1-<token>-0000000003."""
    owner: str
    """The scheduler that created it. The node outlives a dead or frozen scheduler until its session expires."""
    watches: Sequence[str] = ()
    """The names of all nodes before it, lowest first. Each scheduler also watches its own node and the list."""

    @property
    def number(self) -> str:
        """The ten digits that ZooKeeper appended."""
        return self.name.rpartition("-")[2]


@dataclass(frozen=True, slots=True)
class RegistrySnapshot:
    """The registered processes, and the leading scheduler."""

    agents: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    """The agents by id, with their information."""
    schedulers: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    leader: str = ""
    epoch: int = 0
    managers: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    """The addresses of the task-managers that answer calls."""
    measured: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    """The addresses of the processes with metrics."""


@dataclass(frozen=True, slots=True)
class MessageSnapshot:
    """A message in Kafka."""

    offset: int
    summary: str
    """One short line, like "SUCCESS hello#1 (agent-1)". It has no command, output or control character."""
    is_empty_update: bool = False
    """Whether it is a status update about no task, with which an agent checks whether earlier ones were lost."""


@dataclass(frozen=True, slots=True)
class PartitionSnapshot:
    """A partition of a topic in Kafka."""

    number: int
    end: int
    """The offset that the next message will get."""
    committed: int | None = None
    """The offset at which the group continues; None without a group, and before its first commit."""
    lag: int | None = None
    """How many messages the group has not committed; None without a group."""
    messages: Sequence[MessageSnapshot] = ()
    """The first uncommitted message and the last three, by offset."""

    def is_uncommitted(self, message: MessageSnapshot) -> bool:
        """Return whether the group has yet to commit this message. Always False without a group."""
        return message.offset >= self.end - (self.lag or 0)


@dataclass(frozen=True, slots=True)
class TopicSnapshot:
    """A topic in Kafka, or the key that replaces it in Redis. `kind` is orders, heartbeats, status or logs."""

    kind: str
    name: str
    waiting: int | None = None
    """Its backlog; None if the bus does not know it."""
    sent: int | None = None
    """How many messages it got so far; None if the bus does not count them."""
    readers: Sequence[str] = ()
    """The agent whose control messages it has, or the task-managers to which the bus delivers it now."""
    dead_letters: int = 0
    group: str = ""
    """Its consumer group in Kafka. Control messages and heartbeats have none, so nobody commits their offsets."""
    partitions: Sequence[PartitionSnapshot] = ()
    """Empty in Redis, and if the topic does not exist yet."""


@dataclass(frozen=True, slots=True)
class TaskProcess:
    """A live process of an attempt."""

    task_id: str
    attempt: int
    pid: int
    name: str


@dataclass(frozen=True, slots=True)
class SystemSnapshot:
    """The state of a system. If Redis is unavailable, `away` has the reason, and everything from Redis is empty."""

    names: ScenarioNames
    away: str = ""
    counts: Mapping[str, int] = field(default_factory=dict)
    tasks: Mapping[str, TaskSnapshot] = field(default_factory=dict)
    """The tasks by id: those of the scenario, and those that changed last, newest first."""
    queues: Mapping[str, QueueSnapshot] = field(default_factory=dict)
    """The queues by key."""
    leases: Mapping[str, LeaseSnapshot] = field(default_factory=dict)
    """The leases by agent id."""
    held: Mapping[str, int] = field(default_factory=dict)
    """How many tasks each agent holds."""
    registry: RegistrySnapshot | None = None
    """None if the stage has no registry, or if it is unavailable."""
    members: Sequence[MemberSnapshot] = ()
    find_processes: Callable[[], Sequence[TaskProcess]] = tuple
    read_said: Callable[[], Mapping[str, Sequence[str]]] = dict
    read_traffic: Callable[[], Sequence[QueueStats]] = tuple
    beats: Mapping[str, Heartbeat] = field(default_factory=dict)
    """The newest heartbeats by agent id."""
    refused: Mapping[str, int] = field(default_factory=dict)
    """How many updates of agents were refused, by answer."""
    figures: Callable[..., Sequence[MetricSample]] = lambda *_: ()
    """Reads the metrics of all processes when it is called; with a name, only that one."""
    read_topics: Callable[[], Sequence[TopicSnapshot]] = tuple
    epochs: Sequence[int] = ()
    """The numbers of all leaders' terms that the observer has seen so far, lowest first."""
    read_problems: Callable[[], Sequence[str] | None] = lambda: None
    """Asks the API for the kinds of the current problems. Returns None without an answer."""
    election: Sequence[ElectionNode] = ()
    """The nodes by number: the first leads, and the second leads next. Empty unless ZooKeeper answers."""

    def term(self, epoch: int) -> int:
        """Count a term from the first one that was seen: in the store, its number has up to 16 digits."""
        return 1 + sum(seen < epoch for seen in self.epochs)

    @property
    def processes(self) -> Sequence[TaskProcess]:
        """The processes of tasks. They are looked for when somebody first asks."""
        return self.find_processes()

    @property
    def traffic(self) -> Sequence[QueueStats]:
        """The messages on the bus, if the stage has one. They are counted when somebody first asks."""
        return self.read_traffic()

    @property
    def topics(self) -> Sequence[TopicSnapshot]:
        """The topics of the bus; empty while its server does not answer. They are read when somebody first asks."""
        return self.read_topics()

    @property
    def said(self) -> Mapping[str, Sequence[str]]:
        """The last log lines of each member. They are read when somebody first asks."""
        return self.read_said()

    def task(self, name: str) -> TaskSnapshot:
        """Return the task with this name in the scenario."""
        return self.tasks.get(self.names.id(name), TaskSnapshot())

    def member(self, name: str) -> MemberSnapshot | None:
        return next((member for member in self.members if member.name == name), None)

    def processes_of(self, name: str, attempt: int) -> list[TaskProcess]:
        """Return the live processes of an attempt of the task with this name in the scenario."""
        wanted = self.names.id(name)
        return [process for process in self.processes if (process.task_id, process.attempt) == (wanted, attempt)]
