"""A cluster of simulated processes that run the real roles, and the faults that can be injected into it."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from random import Random
from typing import Any, NamedTuple

from common.domain.errors import DtsError, Unanswered
from common.process import running
from common.process.running import Signals
from common.settings import Settings
from common.store.keys import Keys
from dts_simulation.admin import Admin
from dts_simulation.disk import Disk
from dts_simulation.joined import SimulatedConnection
from dts_simulation.loop import EventLoop, SimulatedProcess
from dts_simulation.machine import Machine, SimulatedCommand, SimulatedFence
from dts_simulation.network import Network
from dts_simulation.plan import Fault, Plan
from dts_simulation.redis.client import DirectRedisClient, SimulatedRedis
from dts_simulation.redis.server import SimulatedRedisServer
from dts_simulation.roles import compose
from dts_simulation.rpc import RpcRouter
from dts_simulation.threads import Event, now
from dts_tools.doctor.history.records import JournalLine
from stage5_ops.agents.joined.boot import compose as compose_joined

SETTINGS = Settings.load(
    {},
    redis_url="redis://simulated",
    rpc_secret="simulated",  # noqa: S106
    lease=2.0,
    joined_lease=2.0,
    session=2.0,
    grace=1.0,
    cgroups="off",
    drain=1.0,
    api_drain=0.2,
)


class TraceEvent(NamedTuple):
    """An event for `--trace`: a message, or without a `target` something that happened to `source`."""

    at: float
    source: str
    target: str
    what: str
    fate: str = ""
    """What went wrong with the message, such as "lost"."""
    about: object = ""
    """The content of the message, or the Fault that begins."""


OnEvent = Callable[[TraceEvent], None]
NOTED_WITHIN = 1.0
"""Seconds within which an agent writes to disk that a command has ended."""
FENCE_RESTARTS = 0.5
"""Seconds after which the fence restarts an agent that has died."""


class RedisClientFactory:
    """Creates the Redis clients of one process, like `common.redis_client.connect.connect`."""

    def __init__(self, cluster: Cluster, process: SimulatedProcess, server: str = "redis") -> None:
        self._cluster, self._process = cluster, process
        self._server = cluster.servers.get(server) or cluster.servers["redis"]
        self._line = cluster.network.line(process, self._server)

    def __call__(self, *, blocking: bool = False, repeats: int = 2, answer_within: float = 3.0) -> SimulatedRedis:
        return SimulatedRedis(self._line, self._server, blocking=blocking, repeats=repeats, answer_within=answer_within)

    def at(self, server: str) -> RedisClientFactory:
        """Return the same for another server, or for the main Redis if the cluster has no such server."""
        return RedisClientFactory(self._cluster, self._process, server)


class SimulatedMember:
    """A member of the cluster: a role, and the process that runs it now. It can be killed and started again."""

    def __init__(self, cluster: Cluster, name: str, role: str) -> None:
        self.cluster, self.name, self.role = cluster, name, role
        self.process = SimulatedProcess(name)
        self.process.dead = True
        self.machine = Machine(name, cluster.journal)
        self._disk = Disk()
        self.machine.on_start = cluster.note_start
        self.skew = 0.0
        self.off = 0
        """How many faults keep it from starting."""
        self.credential = ""
        """That of a joined agent."""
        self._fence: SimulatedFence | None = None
        self._ended: Any = None
        self._signals: Signals | None = None

    def start(self) -> None:
        """Start a new process, unless one is running."""
        if self.off or not self.process.dead:
            return
        self.process = SimulatedProcess(self.name)
        self.process.skew, self.process.machine = self.skew, self.machine
        self.process.awake_since = self.cluster.loop.now
        self.cluster.loop.start(self.process, self._live)

    def kill(self) -> None:
        """Kill the process. The fence of an agent also kills its tasks, and restarts the agent."""
        if self.process.dead:
            return
        self.cluster.trace(self.name, "dies")
        self.cluster.note_known(self)
        self.cluster.loop.kill(self.process)
        if self._fence:
            self._ended, self._fence = self._fence.end_all() or self._ended, None
            self.cluster.loop.at(self.cluster.loop.now + FENCE_RESTARTS, self.start)

    def power_off(self, proof: str = "reboot") -> Callable[[], None]:
        """End all processes of its machine. Returns a function that switches it on again."""
        self.off += 1
        # The fence dies too, and so proves nothing.
        self._fence = self._ended = None
        self.kill()
        self.machine.power_off(proof)

        def power_on() -> None:
            self.off -= 1
            self.start()

        return power_on

    def stop(self) -> None:
        """Ask the process to stop, like SIGTERM."""
        if self._signals and not self.process.dead:
            self._signals.stop.set()

    def _live(self) -> None:
        plan = self.cluster.plan
        tuning = "on" if plan.is_tuned else "off"
        settings = SETTINGS.model_copy(
            update={self.role: self.name, "home": self._disk.at(""), "slots": plan.slots, "tuning": tuning}
        )
        clients = RedisClientFactory(self.cluster, self.process)
        self._signals = signals = Signals(Event(), Event())  # type: ignore[arg-type]
        boot: Callable[[], running.Lifecycle]
        if self.role == "agent":
            self._fence = SimulatedFence(self.machine, self._ended, self.kill)
            if self.credential:
                connect = partial(SimulatedConnection, self.cluster.exchange, self.cluster.apis, self.credential)
                boot = partial(compose_joined, settings, connect, signals, self._fence)
            else:
                boot = partial(self.cluster.compose("agent"), settings, clients, signals, self._fence)
        else:
            boot = partial(self.cluster.compose(self.role), settings, clients)
        try:
            running.run(boot, signals)
        except DtsError as error:
            self.cluster.trace(self.name, f"ends: {error}")
        # The fence ends, too. A service manager, such as systemd, starts the process again.
        self._fence = None
        loop = self.cluster.loop
        loop.at(loop.now, lambda: loop.kill(self.process))
        loop.at(loop.now + 1.0, self.start)


class Cluster:
    """All processes and servers of one run."""

    def __init__(self, plan: Plan, on_event: OnEvent | None = None) -> None:
        self.plan, self._on_event = plan, on_event
        self.loop = EventLoop(Random(f"run {plan.seed}"))
        now.loop, now.ahead = self.loop, 0.0
        self.network = Network(self.loop, self._trace_message if on_event else None)
        self.exchange = RpcRouter(self.network)
        self.journal: list[JournalLine] = []
        self.known: set[tuple[str, int]] = set()
        """Attempts (task id, number) whose result was on the agent's disk when the agent died."""
        self.servers = {name: SimulatedRedisServer(name) for name in plan.servers}
        self.members = {name: SimulatedMember(self, name, role) for name, role in plan.sizes.members(plan.stage)}
        self.clients = SimulatedProcess("clients")
        self.keys = Keys()
        self.armed: dict[str, Fault] = {}
        """Crash point -> the fault for the first process that reaches it."""
        self.apis = [name for name, member in self.members.items() if member.role == "api"]
        self.overlaps: list[str] = []
        """Commands that started while another one of their task ran."""
        self.admin = Admin(DirectRedisClient(self), self.keys)
        for name, member in self.members.items():
            if plan.joins(name):
                member.credential = self.admin.enroll(name)

    def compose(self, role: str) -> Callable[..., running.Lifecycle]:
        """Return the function that creates one boot of this role in this stage."""
        return compose(self.plan.stage, role, self.exchange)

    def commands(self) -> Iterator[SimulatedCommand]:
        """Return the running commands of tasks on all machines."""
        return (command for member in self.members.values() for command in member.machine.commands if command.alive)

    def trace(self, name: str, what: str, about: object = "") -> None:
        """Add an event of a member to the trace."""
        if self._on_event:
            self._on_event(TraceEvent(self.loop.now, name, "", what, about=about))

    def note_start(self, command: SimulatedCommand) -> None:
        """Record it if another command of its task runs. The journal can't show that if the other one is killed."""
        task = command.task
        self.overlaps += [
            f"overlap {task.task_id}: attempt {task.attempt} started on {command.machine.name} "
            f"at {self.loop.now:.2f} s, while attempt {other.task.attempt} ran on {other.machine.name}"
            for other in self.commands()
            if other.task.task_id == task.task_id
        ]

    def note_known(self, agent: SimulatedMember) -> None:
        """Record which results this agent, which dies now, must have on disk, even if Redis is down."""
        process = agent.process
        until = min(self.loop.now, process.awake_until) - NOTED_WITHIN
        for at, task_id, attempt in agent.machine.ended:
            if process.awake_since < at < until:
                self.known.add((task_id, attempt))

    def do(self, fault: Fault) -> None:
        """Inject a fault, and schedule its end."""
        if fault.point:
            self.armed[fault.point] = fault
            return
        self.trace(fault.target or "network", f"{fault.kind} {fault.other}".strip(), fault)
        heal = getattr(self, f"_{fault.kind}")(fault)
        self.loop.at(self.loop.now + fault.lasts, heal)

    def reach(self, point: str) -> None:
        """Called when the current process reaches a crash point. Injects the fault that is planned for it, if any."""
        fault = self.armed.pop(point, None)
        if fault is None:
            return
        name = self.loop.current().process.name
        if fault.kind == "lose":
            self.trace(name, f"loses an answer at {point}")
            raise Unanswered(f"the answer was lost at {point}")
        self.trace(name, f"has reached {point}")
        here = replace(fault, target=name, point="")
        self.loop.at(self.loop.now, lambda: self.do(here))
        # Nothing may happen in this process before that.
        self.loop.sleep(0)

    def _kill(self, fault: Fault) -> Callable[[], None]:
        member = self.members[fault.target]
        member.kill()
        return member.start

    def _power(self, fault: Fault) -> Callable[[], None]:
        return self.members[fault.target].power_off()

    def _lost(self, fault: Fault) -> Callable[[], None]:
        self.loop.at(self.loop.now + fault.seconds * 0.9, lambda: self.admin.declare_lost(fault.target))
        return self._power(fault)

    def _container(self, fault: Fault) -> Callable[[], None]:
        """Kill an agent's container, and start one that has no proof. At the end, an admin releases the old tasks."""
        start = self.members[fault.target].power_off(proof="")
        self.loop.at(self.loop.now + fault.seconds * 0.1, start)
        return lambda: self.admin.release_earlier_boots(fault.target)

    def _outage(self, fault: Fault) -> Callable[[], None]:
        heals = [self._down(replace(fault, target=name)) for name in self.servers]
        heals += [member.power_off() for member in self.members.values() if member.role != "agent"]

        def heal() -> None:
            for heal in heals:
                heal()

        return heal

    def _revoke(self, fault: Fault) -> Callable[[], None]:
        self.admin.revoke(fault.target)
        return lambda: setattr(self.members[fault.target], "credential", self.admin.enroll(fault.target))

    def _freeze(self, fault: Fault) -> Callable[[], None]:
        process = self.members[fault.target].process
        self.loop.freeze(process)
        return lambda: self.loop.thaw(process)

    def _stop(self, fault: Fault) -> Callable[[], None]:
        self.members[fault.target].stop()
        return lambda: None

    def _cut(self, fault: Fault) -> Callable[[], None]:
        others = [fault.other] if fault.other else [*self.servers, *self.members]
        ends = {line for other in others for line in ((fault.target, other), (other, fault.target))}
        self.network.cut |= ends
        return lambda: self.network.cut.difference_update(ends)

    def _down(self, fault: Fault) -> Callable[[], None]:
        server = self.servers[fault.target]
        server.down = True

        def heal() -> None:
            server.down = False
            server.starts += 1

        return heal

    def _stall(self, fault: Fault) -> Callable[[], None]:
        server = self.servers[fault.target]
        server.frozen = True
        return server.thaw

    def _wipe(self, fault: Fault) -> Callable[[], None]:
        self.servers[fault.target].call("DEL", self.keys.status_queue)
        return lambda: None

    def _leap(self, fault: Fault) -> Callable[[], None]:
        """Set the clocks of the store and of the journal ahead, often by days."""
        self.servers["redis"].skew += fault.by or fault.seconds
        now.ahead += fault.by or fault.seconds
        return lambda: None

    def _ahead(self, fault: Fault) -> Callable[[], object]:
        self._leap(fault)
        return lambda: self._leap(replace(fault, by=-fault.by))

    def _lose(self, _: Fault) -> Callable[[], None]:
        return self._disturb(lost=0.1)

    def _delay(self, _: Fault) -> Callable[[], None]:
        return self._disturb(late=0.1)

    def _slow(self, _: Fault) -> Callable[[], None]:
        return self._disturb(slow=0.3)

    def _repeat(self, _: Fault) -> Callable[[], None]:
        return self._disturb(repeated=0.2)

    def _reorder(self, _: Fault) -> Callable[[], None]:
        return self._disturb(reordered=0.2)

    def _disturb(self, **parts: float) -> Callable[[], None]:
        faults = self.network.faults
        for name, part in parts.items():
            setattr(faults, name, part)

        def heal() -> None:
            for name in parts:
                setattr(faults, name, 0.0)

        return heal

    def _jump(self, fault: Fault) -> Callable[[], None]:
        member = self.members[fault.target]
        member.skew = member.process.skew = self.loop.random.choice((-3600.0, -5.0, 5.0, 86_400.0))

        def heal() -> None:
            member.skew = member.process.skew = 0.0

        return heal

    def _trace_message(self, source: str, target: str, what: str, fate: str, about: object) -> None:
        if self._on_event:
            self._on_event(TraceEvent(self.loop.now, source, target, what, fate, about))
