"""StudentPrograms: the student's programs of one check. Starts them, each with its own cables, and causes faults."""

import secrets
import shlex
import sys
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from pathlib import Path

from common.domain.errors import DtsError
from dts_tools.course.delay_proxy import DelayProxy
from dts_tools.course.early_exit import explain_early_exit
from dts_tools.course.expectations import Expectation
from dts_tools.course.kafka_proxy import KafkaProxy
from dts_tools.course.listener import CheckListener, NullListener
from dts_tools.course.processes import RUN, processes_of
from dts_tools.course.programs import Program
from dts_tools.course.redis_proxy import RedisFaultProxy
from dts_tools.course.servers import SESSION, Servers
from dts_tools.course.trace import ZOOKEEPER, Trace
from dts_tools.course.zookeeper_proxy import ZooKeeperProxy
from dts_tools.lab.cluster.fault_proxy import FaultProxy
from dts_tools.lab.home import MARK
from dts_tools.lab.ports import LOOPBACK, free_ports
from dts_tools.lab.processes import KILL, Process, end, fenced_child

STARTS_WITHIN = 40.0
"""The time limit for a new program to connect, in seconds. Some are compiled first."""
PORTS = 3
"""How many ports are tried for an API or a service, if other programs take them first."""
BLINK = 0.4
"""For how many seconds a connection breaks: a program notices it, and its session goes on."""


class CheckFailed(Exception):
    """A program does not do what its step asks for. `claim` is the id of the texts that explain it."""

    def __init__(self, claim: str, sight: Expectation | None = None, seen: str = "", **values: object) -> None:
        super().__init__(f"{claim}: expected {sight.expected if sight else ''!r}, found {seen!r}")
        self.claim, self.sight, self.seen, self.values = claim, sight, seen, values
        self.before: Sequence[str] = ()
        """What was done before. If it is empty, the last few things that were done are shown."""


class MissingProgram(DtsError):
    """learn.toml has no command for a program that the step needs."""


@dataclass(slots=True)
class StudentPrograms:
    """Programs have names like agent-1 and scheduler-2. `commands` has the command for each role."""

    servers: Servers
    commands: Mapping[str, str]
    folder: Path
    audience: CheckListener = field(default_factory=NullListener)
    done: list[str] = field(default_factory=list)
    """What was done so far, as commands that a person could type."""
    times: list[float] = field(default_factory=list)
    """When each of them was done, by the monotonic clock."""
    programs: dict[str, Program] = field(default_factory=dict)
    cables: dict[str, RedisFaultProxy] = field(default_factory=dict)
    lines: dict[str, DelayProxy] = field(default_factory=dict)
    """Their cables to ZooKeeper."""
    session: float = SESSION
    """The session timeout for programs that are started next, in seconds."""
    slowness: float = 0.0
    """The delay of each answer of ZooKeeper, in seconds, for programs that are started next."""
    unanswered_while: Expectation | None = field(default=None, kw_only=True)
    """ZooKeeper's answers to all programs wait while this is met. The threads of the cables look at it."""
    kafka_cable: KafkaProxy | None = field(default=None, kw_only=True)
    """The cable to Kafka for programs that are started next. Without one, they connect directly."""
    run: str = field(default_factory=lambda: secrets.token_hex(4))
    """An id, by which the processes and files of this check are found."""
    of_dts: list[Process] = field(default_factory=list, kw_only=True)
    """Processes of dts in this check. Only root could find them by `run`, because an agent hides its environment."""
    trace: Trace = field(default_factory=Trace, kw_only=True)

    def did(self, command: str) -> None:
        """Record what was done, and report it to the audience."""
        self.times.append(time.monotonic())
        self.done.append(command)
        self.trace.did(command, tuple(self.programs))
        self.audience.did(command)

    def start(self, name: str = "agent-1") -> Program:
        """Start a program, also again. Returns when it has connected or ended. Raises MissingProgram, CheckFailed."""
        self.start_all(name)
        return self.programs[name]

    def start_all(self, *names: str) -> None:
        """Start several programs at once, like `start`."""
        new = {name for name in names if name not in self.programs}
        for name in names:
            self._begin(self.programs.get(name) or self._new(name))
        for name in names:
            program = self.programs[name]
            ready = program.gets_ready(STARTS_WITHIN)
            for port in islice(free_ports(), PORTS if program.port else 0):
                if not program.lost_port:
                    break
                program.kill()
                program.port = port
                self._begin(program)
                ready = program.gets_ready(STARTS_WITHIN)
            if not ready:
                raise (
                    CheckFailed("closed", program=name, port=program.port)
                    if program.port
                    else CheckFailed("silent", program=name)
                )
            if name in new and program.gave_up is not None:
                claim, file = explain_early_exit(program.command, self.folder, program.gave_up)
                raise CheckFailed(claim, program=name, command=program.command, file=file)

    def kill(self, name: str = "agent-1") -> None:
        """Kill a program. Its commands continue to run. What it has sent to Redis is lost unless it has arrived."""
        self.did(f"kill -9 $({name})")
        self.programs[name].kill()
        # The cable may notice its death late. Until then, its last BRPOP would still take a message.
        self.cables[name].drop()

    def stop(self, name: str) -> None:
        """Send SIGTERM to a program."""
        self.did(f"kill -TERM $({name})")
        self.programs[name].stop()

    def freeze(self, name: str) -> None:
        """Stop a program with SIGSTOP. Its commands continue to run."""
        self.did(f"kill -STOP $({name})")
        self.programs[name].freeze()

    def thaw(self, name: str) -> None:
        """Continue a frozen program."""
        self.did(f"kill -CONT $({name})")
        self.programs[name].thaw()

    def cut(self, name: str) -> None:
        """Cut a program off from Redis and ZooKeeper. Its connections stay open, and nothing passes."""
        self.did(
            f"# the network between {name} and {'Redis and ZooKeeper' if self.servers.bus else 'all servers'} is cut"
        )
        self.cables[name].cut()
        self.lines[name].cut()

    def cut_from_zookeeper(self, name: str) -> None:
        """Cut a program off from ZooKeeper only."""
        self.did(f"# the network between {name} and ZooKeeper is cut")
        self.lines[name].cut()

    def mend(self, name: str) -> None:
        """Connect a program again. All data that was sent meanwhile arrives."""
        self.did(f"# the network of {name} works again")
        self.cables[name].mend()
        self.lines[name].mend()

    def drop(self, name: str) -> None:
        """Close its connections to ZooKeeper. It can connect again BLINK seconds later."""
        self.did(f"# the connection of {name} to ZooKeeper breaks for a moment")
        line = self.lines[name]
        line.cut()
        line.drop()
        threading.Event().wait(BLINK)
        line.mend()

    def close(self) -> None:
        """End all programs and everything that they have started."""
        for cable in self.cables.values():
            cable.holds = cable.cuts = cable.delays = None
        for line in (*self.cables.values(), *self.lines.values()):
            line.close()
        if self.kafka_cable:
            self.kafka_cable.close()
        end([*self.of_dts, *filter(None, map(fenced_child, self.of_dts))], KILL)
        # A process may start others while we look.
        while left := list(processes_of(self.run)):
            end(left, KILL)
        for program in self.programs.values():
            program.kill()

    def _begin(self, program: Program) -> None:
        setting = f"PORT={program.port}" if program.port else f"DTS_AGENT={program.name}"
        shown = program.command.replace(shlex.quote(sys.executable), "python")
        self.did(f"{setting} {shown}")
        self.trace.add(program.name, "", shown)
        program.start()

    def _unanswered(self) -> bool:
        expectation = self.unanswered_while
        return expectation is not None and expectation.look()[0]

    def _new(self, name: str) -> Program:
        role = name.rpartition("-")[0]
        if role not in self.commands:
            raise MissingProgram(f'learn.toml has no command for {role}; add a line like {role} = "python {role}.py"')
        cable = self.cables[name] = self.servers.cable()
        cable.reports = partial(self.trace.redis, name)
        settings = {
            "DTS_REDIS_URL": cable.url,
            "DTS_AGENT": name,
            MARK: str(self.servers.home),
            RUN: self.run,
        }
        lines: list[FaultProxy] = [cable]
        if self.servers.zookeeper_port:
            report = partial(self.trace.add, name, ZOOKEEPER)
            line = ZooKeeperProxy(self.servers.zookeeper_port, self.slowness, self._unanswered, report)
            self.lines[name] = line
            settings |= {"DTS_ZOOKEEPER": f"{LOOPBACK}:{line.port}", "DTS_SESSION": f"{self.session:g}"}
            lines.append(line)
        if self.kafka_cable:
            settings |= {"DTS_KAFKA": f"{LOOPBACK}:{self.kafka_cable.port}"}
            lines.append(self.kafka_cable)
        elif self.servers.bus:
            settings |= {"DTS_KAFKA": self.servers.bus.address}
        port = next(free_ports()) if role in ("api", "service") else 0
        log = self.servers.notes / f"{name}.{self.run}.log"
        program = Program(name, self.commands[role], self.folder, settings, log, lines=lines, port=port)
        self.programs[name] = program
        if self.servers.bus:
            program.direct = self.servers.bus.port
        return program
