"""Joined agents beside the direct ones of a cluster, and their faults."""

import itertools
import json
import random
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import psutil

from common.domain.errors import Unavailable
from common.store.tasks import TaskStore
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.errors import LabError
from dts_tools.lab.until import WaitTimeout, until
from tests.chaos.faults import LONG_FAULT_LEASES, SHORT_FAULT_SECONDS, WITHIN, FaultInjector, FaultKind, InjectedFault
from tests.chaos.flows.crashes import crash_settings, planned
from tests.chaos.load import Load, answered
from tests.chaos.messages.on_call import OnCall
from tests.chaos.messages.rule import Absence
from tests.chaos.pacing import loads_paused
from tests.chaos.proxy import ReverseProxy
from tests.chaos.witnesses import Witness
from tests.stage5.agents.joined.servers import JoinedAgent
from tests.stage5.processes import run_dts
from tests.support.journal import Journal

JOINED = "joined"
REFUSING_SEAT = "1"
"""Its agent joins with `--untrusted refuse`, and restarts without that option."""
BURST = 100
UNDER_LOAD = 5.0
"""For how many seconds an exchange is awaited before the other loads pause."""
SEVERAL_LEASES = (2.0, 3.5)
HARMLESS = ("cut off", "away for long", "gets 502", "loses connections", "loses an exchange", "without APIs", "filled")
"""Faults that end no process of the agent."""
REFUSED, UNAVAILABLE = 4, 5
"""Exit codes of `dts`. `dts agent lost` is refused until the lease has ended."""


@dataclass(slots=True)
class Seat:
    """A place for one agent. After a revocation, another agent takes it and gets the same label."""

    label: str
    proxy: ReverseProxy
    agent: JoinedAgent


@dataclass(frozen=True, slots=True)
class Setting:
    """The system in which the agents run. `lease` is that of joined agents, in seconds."""

    cluster: Cluster
    store: TaskStore
    folder: Path
    journal: Journal
    lease: float
    on_call: OnCall | None
    """Only in stage 5."""
    agent_env: Mapping[str, str]
    """The settings of joined agents."""


class JoinedFaults:
    """Runs joined agents until `cleanup` ends, and injects their faults. `others` injects all other kinds."""

    def __init__(self, setting: Setting, others: FaultInjector, load: Load, seed: int, cleanup: ExitStack) -> None:
        self._setting, self._others, self._load, self._cleanup = setting, others, load, cleanup
        self._rng = random.Random(f"{seed}-joined")
        self._apis = [one for one in setting.cluster.members() if one.role == "api"]
        self._seats: list[Seat] = []
        self._joined, self._numbers = 0, itertools.count()
        self.witnesses: list[Witness] = []
        self._faults: Mapping[str, Callable[[Seat], None]] = {
            "kill": self._kill,
            "freeze": self._freeze,
            "dies in an exchange": partial(self._fail_in_exchange, "kill"),
            "loses an exchange": partial(self._fail_in_exchange, "lose"),
            "without power": self._cut_power,
            "cut off": self._cut_off,
            "away for long": self._keep_away,
            "filled": self._fill,
            "gets 502": self._answer_502,
            "loses connections": self._cut_connections,
            "without APIs": self._kill_apis,
            "revoked": self._revoke,
            "declared lost": self._declare_lost,
        }

    def join(self, count: int) -> None:
        self._seats += [self._seat(str(number + 1)) for number in range(count)]

    def kinds(self) -> list[FaultKind]:
        return [FaultKind(JOINED, verb) for verb in self._faults if self._seats]

    def strike(self, kind: FaultKind) -> InjectedFault:
        """Inject a fault while a witness runs on the agent, heal it, and return its times."""
        if kind.role != JOINED:
            return self._others.strike(kind)
        seat = self._rng.choice(self._seats)
        witness, name, begun = self._witness(seat, kind), seat.agent.name, time.time()
        try:
            self._faults[kind.verb](seat)
            healed = time.time()
            if witness.survives:
                # The next fault might end its agent before the result is stored.
                witness.dismiss()
                until(lambda: self._has_ended(witness.task_id), WITHIN, every=0.1, what=f"the end of {witness.task_id}")
        finally:
            witness.dismiss()
        return InjectedFault(kind, name, begun, healed)

    def labels(self) -> dict[str, str]:
        """Return labels that only a joined agent has; none if there is no such agent."""
        return {"seat": self._seats[-1].label} if self._seats else {}

    def hit(self, name: str, verb: str) -> bool:
        """Inject a fault without a witness, and heal it. Returns False if no joined agent has this name."""
        seat = next((seat for seat in self._seats if seat.agent.name == name), None)
        if seat:
            self._faults[verb](seat)
        return bool(seat)

    def heal_all(self) -> None:
        for seat in self._seats:
            seat.proxy.fault = ""
            seat.proxy.mend()

    def ended_agents(self) -> list[str]:
        """Return a sentence for each agent that has exited by itself."""
        ended = [seat.agent for seat in self._seats if seat.agent.process and seat.agent.process.poll() is not None]
        return [f"{agent.name} has exited: {agent.log[-500:]}" for agent in ended]

    def _kill(self, seat: Seat) -> None:
        seat.agent.part().kill()
        self._pass(SHORT_FAULT_SECONDS, 1)

    def _freeze(self, seat: Seat) -> None:
        frozen = seat.agent.part()
        frozen.suspend()
        self._pass(LONG_FAULT_LEASES)
        # The fence may have killed it.
        with suppress(psutil.NoSuchProcess):
            frozen.resume()

    def _fail_in_exchange(self, action: str, seat: Seat) -> None:
        """Only an agent at which tasks wait makes exchanges, so it gets many short ones in one batch."""
        fields, content = {"labels": {"seat": seat.label}}, self._setting.journal.task(0.05)
        burst: list[str] = []

        def reached_or_burst() -> bool:
            if reached.exists():
                return True
            if not burst or self._has_ended(burst[-1]):
                requests = [f"burst-{next(self._numbers)}" for _ in range(BURST)]
                burst[:] = self._load.submit_all(requests, content, fields)
            return False

        with planned(seat.agent.home, "exchange-answered", action) as reached:
            with suppress(WaitTimeout):
                until(reached_or_burst, UNDER_LOAD, every=0.2)
            # On a saturated machine, an agent rarely ends tasks fast enough to get any in advance.
            with loads_paused():
                until(reached_or_burst, WITHIN, every=0.2, what=f"an exchange of {seat.agent.name}")

    def _cut_power(self, seat: Seat) -> None:
        seat.agent.kill()
        self._pass((0.1, 1.5))
        seat.agent.run()

    def _cut_off(self, seat: Seat) -> None:
        seat.proxy.cut()
        self._pass(SEVERAL_LEASES)
        seat.proxy.mend()

    def _keep_away(self, seat: Seat) -> None:
        """Cut off the only agent that can run a schedule, until a person is told."""
        on_call = self._setting.on_call
        assert on_call
        with on_call.schedule_for({"seat": seat.label}) as schedule:
            seat.proxy.cut()
            begun = time.time()
            on_call.wait_for(Absence(seat.agent.name, begun, begun + self._setting.lease, [schedule]))
            seat.proxy.mend()

    def _fill(self, seat: Seat) -> None:
        """Fill the only agent that can run a schedule with tasks that hang, until a person is told."""
        setting, agent, name = self._setting, seat.agent.name, f"hanging-{next(self._numbers)}"
        assert setting.on_call
        fields, released = {"labels": {"seat": seat.label}, "priority": 9}, setting.folder / name
        content = f"until [ -e {released} ]; do sleep 1; done; {setting.journal.task(0)}"
        slots = until(lambda: answered(lambda: setting.store.leases([agent]))[agent].get("slots"), WITHIN)
        try:
            for number in range(int(slots)):
                self._load.submit(f"{name}-{number}", content, fields)
            with setting.on_call.schedule_for({"seat": seat.label}):
                setting.on_call.expect(f"agent-full:{agent}")
        finally:
            released.touch()

    def _answer_502(self, seat: Seat) -> None:
        seat.proxy.fault = "502"
        self._pass((0.3, 2.5))
        seat.proxy.fault = ""

    def _cut_connections(self, seat: Seat) -> None:
        seat.proxy.fault = "cuts"
        seat.proxy.drop()
        self._pass(LONG_FAULT_LEASES)
        seat.proxy.fault = ""

    def _kill_apis(self, _: Seat) -> None:
        for api in self._apis:
            self._setting.cluster.fault("kill", api.name)
        self._pass(LONG_FAULT_LEASES)
        self._others.heal_all()

    def _revoke(self, seat: Seat) -> None:
        """The agent is cut off and runs on. If the store released its witness now, the successor would start it."""
        old, proxy = seat.agent, seat.proxy
        proxy.cut()
        self._dts("agent", "revoke", old.name)
        successor = self._seat(seat.label)
        seat.agent, seat.proxy = successor.agent, successor.proxy
        self._pass(LONG_FAULT_LEASES)
        proxy.mend()
        until(lambda: old.process and old.process.poll() is not None, WITHIN, what=f"the exit of {old.name}")
        self._dts("agent", "lost", old.name, "--yes")

    def _declare_lost(self, seat: Seat) -> None:
        seat.agent.kill()
        self._pass(LONG_FAULT_LEASES)
        self._dts("agent", "lost", seat.agent.name, "--yes")
        self._pass(SHORT_FAULT_SECONDS, 1)
        seat.agent.run()

    def _seat(self, label: str) -> Seat:
        self._joined += 1
        name = f"{JOINED}-{self._joined}"
        proxy = ReverseProxy([api.port or 0 for api in self._apis], random.Random(self._rng.random()))
        self._cleanup.callback(proxy.close)
        env = {**self._setting.agent_env, **crash_settings(self._setting.folder / name)}
        if label == REFUSING_SEAT:
            del env["DTS_UNTRUSTED"]
        agent = self._cleanup.enter_context(JoinedAgent(name, self._setting.folder / name, env))
        made = self._dts("agent", "token", "--json", f"--label=seat={label}", "--url", proxy.url)
        options = ["--untrusted", "refuse"] if label == REFUSING_SEAT else []
        return Seat(label, proxy, agent.join(proxy.url, json.loads(made)["token"], *options))

    def _witness(self, seat: Seat, kind: FaultKind) -> Witness:
        name = f"witness-{len(self.witnesses) + 1}"
        witness = Witness(self._setting.folder / name, str(kind), kind.verb in HARMLESS)
        fields = {"on_agent_lost": "wait", "timeout": 90, "labels": {"seat": seat.label}, "priority": 9}
        witness = replace(witness, task_id=self._load.submit(name, witness.command(self._setting.journal), fields))
        self.witnesses.append(witness)
        try:
            until(witness.copy.exists, WITHIN, every=0.05, what=f"the start of {witness.task_id} on {seat.agent.name}")
        except BaseException:
            witness.dismiss()
            raise
        return witness

    def _has_ended(self, task_id: str) -> bool:
        with suppress(Unavailable):
            return (task := self._setting.store.get(task_id)) is not None and task.status.final
        return False

    def _dts(self, *words: str) -> str:
        """Run a command as an admin, and repeat it while the system recovers from the fault before."""
        apis = ",".join(f"http://127.0.0.1:{api.port}" for api in self._apis)
        env = {"DTS_API_URL": apis, "DTS_API_TOKEN": self._setting.cluster.environment["DTS_API_TOKEN"]}
        over = time.monotonic() + WITHIN
        while True:
            done = run_dts(words, env, Path.cwd())
            if not done.returncode:
                return done.stdout
            if done.returncode not in (REFUSED, UNAVAILABLE) or time.monotonic() > over:
                raise LabError(f"dts {' '.join(words)}: {done.stderr}")

    def _pass(self, span: tuple[float, float], unit: float = 0) -> None:
        """Let a random time pass, by default in leases."""
        threading.Event().wait(self._rng.uniform(*span) * (unit or self._setting.lease))
