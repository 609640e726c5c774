"""What is decided before a run: the size of the cluster, its load, and which faults happen when."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from random import Random

FAULTS_UNTIL = 3.0
"""The time until which faults begin, in seconds."""
REACHED_WITHIN = 3.0
"""How long it takes at most until a process reaches a crash point, in seconds."""
SERVERS = {1: ("redis",), 2: ("redis", "registry")} | dict.fromkeys((3, 4, 5), ("redis", "registry", "bus"))
"""The servers of each stage. The registry and the bus are Redis servers that replace ZooKeeper and Kafka."""
DIRECT = "agent-2"
"""The agent of stage 5 that does not join."""

MEMBERS = ("kill", "kill", "kill", "freeze", "freeze", "stop", "jump")
MESSAGES = ("lose", "lose", "delay", "slow", "repeat", "reorder")
"""Kinds of faults. Those that are listed several times happen more often."""
OUTAGES = ("outage", "outage", "cut", "cut", "freeze", "power", "lost", "revoke")
"""Kinds of the long faults that stage 5 has in addition."""
OUTAGE_SECONDS = (2.0, 3.0, 5.0, 10.0, 20.0, 40.0)
"""About how long they last. A lease lasts 2 s, and the store gives up a `wait` attempt after about 35 s."""
GOES_ON_WITHIN = 60.0
"""How many seconds after the correction of a clock the schedule must run again."""
LISTS, LISTS_EVERY = 3, 3
"""In stage 5, every third seed has three workflows with `forEach`."""
CONTAINER_EVERY = 10
"""In stage 5, every tenth seed also replaces the container of an agent."""
RESOLVER = ("step-decided", "items-admitted", "items-created", "items-collected")
"""The crash points of a task-manager that resolves such a step."""


@dataclass(frozen=True, slots=True)
class ClusterSize:
    """How many processes each role has, and how many tasks there are."""

    agents: int = 3
    schedulers: int = 2
    managers: int = 2
    apis: int = 1
    tasks: int = 200

    def members(self, stage: int) -> list[tuple[str, str]]:
        """Return the name and role of each process."""
        counts = {"manager": self.managers * (stage > 2), "scheduler": self.schedulers * (stage > 1)}
        counts |= {"agent": self.agents if stage > 1 else 1, "api": self.apis * (stage > 3)}
        return [(f"{role}-{number + 1}", role) for role, count in counts.items() for number in range(count)]


@dataclass(frozen=True, slots=True, order=True)
class Fault:
    """A fault. It begins at the time `at`, and ends so many `seconds` later."""

    at: float
    kind: str
    """kill, freeze, stop: a process. cut: its connection to a server or another process. down, stall: a server.
    lose, delay, slow, repeat, reorder: messages of all processes. jump: the wall clock of a process.
    leap: the clock of a server. outage: all processes and servers except the agents. power: an agent's machine is off.
    lost: the same, and an admin says so. revoke: a joined agent, which joins again afterwards.
    container: an agent's container is replaced without a proof, and an admin releases its earlier tasks.
    ahead: the store's clock jumps `by` seconds, and is corrected at the end.
    wipe: the bus loses the status updates that no task-manager has read, as if their topic was deleted.
    """
    target: str = ""
    seconds: float = 0.0
    other: str = ""
    """With cut: the other end of the connection; '' if `target` loses all its connections."""
    point: str = ""
    """A crash point (see `failpoint`). The fault affects the first process that reaches it after `at`, which is
    killed or frozen, or loses an answer.
    """
    by: float = 0.0

    @property
    def lasts(self) -> float:
        """The seconds from `at` to the end of the fault. A leap takes no time: `seconds` is how far the clock moves."""
        return 0.0 if self.kind == "leap" else self.seconds + REACHED_WITHIN * bool(self.point)

    def __str__(self) -> str:
        if self.point:
            return f"{self.at:.2f} s: {self.kind} at {self.point}, for {self.seconds:.2f} s"
        where = f" {self.target}" + (f" – {self.other}" if self.other else "") if self.target else ""
        where += f" by {self.by:.0f} s" if self.by else ""
        return f"{self.at:.2f} s: {self.kind}{where}, for {self.seconds:.2f} s"


@dataclass(frozen=True, slots=True)
class TaskKind:
    """A task whose attempts run for so many seconds."""

    seconds: float
    failures: int = 0
    """How many attempts fail before one succeeds."""
    limit: int = 0
    """How many such tasks may run at once; 0 means any number."""
    waits: bool = False
    """Whether it has `onAgentLost: wait`."""
    cancelled: bool = False
    rate: str = ""
    """The rate that such tasks share, like 2/s."""
    timeout: int = 0
    """Its time limit in seconds; 0 means the default."""


@dataclass(frozen=True, slots=True)
class Plan:
    """Everything that determines a run. The same plan always gives the same run."""

    seed: int
    stage: int = 4
    sizes: ClusterSize = ClusterSize()
    faults: Sequence[Fault] = ()
    times: Mapping[str, str] = field(default_factory=lambda: {"every": "1s"})
    """The times of the schedule that a client creates."""
    slots: int = 8
    """The slots of each agent. With few of them, tasks wait at agents, and are taken back."""
    kinds: Sequence[TaskKind] = ()
    """If there are any, clients submit these in turn, instead of random tasks."""
    lists: int = 0
    """How many workflows with `forEach` the clients submit."""
    only_delays: bool = field(default=False, kw_only=True)
    """Whether its faults are no reason to repeat any command of a direct agent."""

    @classmethod
    def over_years(cls, seed: int, leaps: int = 60) -> Plan:
        """Return a plan with a nightly schedule in Berlin. The store's clock leaps ahead by up to 3 weeks at a time."""
        random = Random(f"years {seed}")
        faults = [Fault(3.0 + 4 * n, "leap", "redis", random.uniform(3600, 21 * 86_400)) for n in range(leaps)]
        times = {"cron": "30 2 * * *", "timezone": "Europe/Berlin", "catchUp": random.choice(("last", "all"))}
        return cls(seed, 2, ClusterSize(agents=1, tasks=0), faults, times)

    @classmethod
    def with_wrong_clock(cls, seed: int, stage: int = 4) -> Plan:
        """Return a plan in which the store's clock jumps ahead, is corrected, and then takes a small step back.

        Some processes are killed just before the correction, so their leases and locks have times of the wrong clock.
        """
        random, sizes = Random(f"clock {seed}"), ClusterSize(agents=2, tasks=40)
        by = random.choice((600, 7200, 3 * 86_400, 10 * 86_400))
        # While tasks run, or when the schedule has some runs.
        at = random.uniform(1, 3) if seed % 2 else random.uniform(12, 22)
        wrong = Fault(at, "ahead", "redis", random.uniform(15, 25), by=by)
        over = wrong.at + wrong.seconds
        kills = [Fault(over - 0.2, "kill", name, 1.0) for name, _ in sizes.members(stage) if random.random() < 0.6]
        step = Fault(over + random.uniform(3, 20), "leap", "redis", -random.uniform(0.5, 12))
        times = {"every": "10s", "catchUp": random.choice(("last", "none"))}
        return cls(seed, stage, sizes, [wrong, *kills, step], times)

    @classmethod
    def with_broken_bus(cls, seed: int, stage: int = 4) -> Plan:
        """Return a plan in which reports don't arrive for over a minute. Meanwhile tasks end within their limits."""
        random = Random(f"bus {seed}")
        at = random.uniform(7, 8)
        seconds = random.uniform(75, 80)
        frozen = Fault(at, "freeze", "manager-1", seconds)
        wipe = Fault(at + seconds - 5, "wipe", "bus")
        down = Fault(at, random.choice(("down", "stall")), "bus", seconds)
        kinds = [TaskKind(10.0, timeout=12), TaskKind(9.0, timeout=12), TaskKind(95.0)]
        variants = (
            [down],
            [frozen, wipe],
            [down, Fault(at + seconds - 2, "kill", "scheduler-1", 1.0)],
            [frozen, wipe, Fault(at + 8, "kill", DIRECT, 1.0)],
            [frozen, wipe, Fault(at + 8, "stop", DIRECT)],
            [down, Fault(at + 8, "kill", DIRECT, 1.0)],
            [Fault(at, "cut", DIRECT, seconds, other="bus")],
        )
        faults = sorted(variants[seed % len(variants)])
        if any(fault.target == DIRECT and fault.kind != "cut" for fault in faults):
            # A restart would rightly end the long tasks.
            kinds.pop()
        sizes = ClusterSize(agents=2, schedulers=1, managers=1, tasks=6)
        return cls(seed, stage, sizes, faults, {"every": "1h"}, kinds=kinds, only_delays=True)

    @classmethod
    def of(cls, seed: int, stage: int = 4, sizes: ClusterSize = ClusterSize(), *, lists: bool = True) -> Plan:
        """Return the plan for a seed. Without `lists`, no seed has workflows with `forEach`."""
        random = Random(f"plan {seed}")
        members = [name for name, _ in sizes.members(stage)]
        count = random.choice((0, 1, 2, 3, 4, 6, 8))
        faults = sorted(_fault(random, members, SERVERS[stage]) for _ in range(count))
        if stage == 5:
            agents = [name for name in members if _role(name) == "agent"]
            faults = sorted([*faults, *(_outage(random, agents) for _ in range(random.choice((1, 1, 2))))])
            if seed % CONTAINER_EVERY == 0:
                replaced = Fault(random.uniform(0.5, 3), "container", random.choice(agents), random.uniform(5, 20))
                faults = sorted([*faults, replaced])
        plan = cls(seed, stage, sizes, faults, slots=random.choice((8, 16)))
        if lists and stage == 5 and seed % LISTS_EVERY == 0:
            return replace(plan, lists=LISTS, faults=sorted([*faults, *(_crash(random, point) for point in RESOLVER)]))
        return plan

    def without(self, fault: Fault) -> Plan:
        """Return the same plan without this fault."""
        return replace(self, faults=[other for other in self.faults if other is not fault])

    def joins(self, name: str) -> bool:
        """Return whether this member is a joined agent. In stage 5, all agents are, except the second."""
        return self.stage == 5 and _role(name) == "agent" and name != DIRECT

    @property
    def is_tuned(self) -> bool:
        """Whether stages 1 to 4 run with DTS_TUNING=on. Every second seed does."""
        return self.seed % 2 == 0

    @property
    def has_wrong_clock(self) -> bool:
        return any(fault.kind == "ahead" for fault in self.faults)

    @property
    def servers(self) -> Sequence[str]:
        """With a wrong clock, the store is also the registry and the bus, as in `dts server`."""
        return ("redis",) if self.has_wrong_clock else SERVERS[self.stage]

    @property
    def names(self) -> list[str]:
        """The names of all senders and receivers of messages."""
        return ["clients", *(name for name, _ in self.sizes.members(self.stage)), *self.servers]

    @property
    def healed(self) -> float:
        """The time at which the last fault ends. A corrected clock counts until schedules must have gone on."""
        ends = (fault.at + fault.lasts + (GOES_ON_WITHIN if fault.kind == "ahead" else 0) for fault in self.faults)
        return max(ends, default=0.0)


def _fault(random: Random, members: Sequence[str], servers: Sequence[str]) -> Fault:
    at, seconds = random.uniform(0.2, FAULTS_UNTIL), random.choice((0.1, 0.5, 1.0, 2.0, 3.0)) * random.uniform(0.5, 1.5)
    kind = random.choice((*MEMBERS, "cut", "cut", "down", "stall", *MESSAGES))
    if kind == "cut":
        target, other = random.choice(members), random.choice([*servers, *members])
        # Processes of the same role have no connection to each other. In that case, cut all connections of one.
        return Fault(at, kind, target, seconds, "" if _role(other) == _role(target) else other)
    if kind in ("down", "stall"):
        return Fault(at, kind, random.choice(servers), seconds)
    return Fault(at, kind, "" if kind in MESSAGES else random.choice(members), seconds)


def _outage(random: Random, agents: Sequence[str]) -> Fault:
    at, seconds = random.uniform(0.5, FAULTS_UNTIL), random.choice(OUTAGE_SECONDS) * random.uniform(0.7, 1.3)
    kind = random.choice(OUTAGES)
    targets = [name for name in agents if kind != "revoke" or name != DIRECT]
    return Fault(at, kind, "" if kind == "outage" else random.choice(targets), seconds)


def _crash(random: Random, point: str) -> Fault:
    # After 5 s another task-manager takes the step, so a frozen one can wake up with an outdated decision.
    return Fault(0.0, random.choice(("kill", "freeze", "freeze", "lose")), seconds=random.uniform(0.1, 8), point=point)


def _role(name: str) -> str:
    return name.partition("-")[0]
