"""JoinedFleet: `dts server` on loopback, with simulated and real joined agents."""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import psutil

from benchmarks.fleet.agent import SLOTS
from benchmarks.fleet.client import HOST
from benchmarks.fleet.fleet import Fleet, Plan
from benchmarks.fleet.simulation import Simulation
from common.features.workflows.step_spec import MAX_TASKS
from stage5_ops.hosting.server.addresses import Address
from tests.stage5.agents.joined.servers import JoinedAgent
from tests.stage5.hosting.server.members import new_members, settled
from tests.stage5.hosting.server.running import ServerProcess
from tests.support.certificates import create_certificate


class JoinedFleet(Fleet):
    """Starts the servers, and waits until all agents have joined. `cleanup` kills them. Raises Stalled."""

    def __init__(self, plan: Plan, home: Path, cleanup: ExitStack) -> None:
        super().__init__(plan, home)
        self._certificate = create_certificate(home) if plan.https else None
        self._ports = [Address(HOST, 0).reserve(cleanup).port for _ in range(plan.servers)]
        self.servers = self._start_servers(home, cleanup)
        self.store = cleanup.enter_context(self.servers[0].store())
        ca = str(self._certificate.ca) if self._certificate else ""
        self._connect(self._url(0), self.servers[0].token, ca, cleanup)
        tokens = self._join_tokens()
        env = {"DTS_SLOTS": str(SLOTS), "SSL_CERT_FILE": ca, **plan.agent_env}
        self.real = [JoinedAgent(f"real-{number}", home / f"real-{number}", env) for number in range(plan.real)]
        for agent in self.real:
            cleanup.enter_context(agent).join(self._url(0), tokens.pop())
        self._simulation = Simulation(self._ports, tokens, self.ledger, ca=ca, unpaced=plan.unpaced)
        cleanup.enter_context(closing(self._simulation))
        self.wait(lambda: self._agents() == plan.agents, 120 + plan.agents / 5, "all agents have joined")

    def lost_leases(self) -> int:
        return self.ledger.lost_leases + sum(agent.log.count("lease lost") for agent in self.real)

    def processes(self) -> Iterator[tuple[str, psutil.Process]]:
        for number, server in enumerate(self.servers, 1):
            assert server.process
            with suppress(psutil.NoSuchProcess):
                for process in (psutil.Process(server.process.pid), *server.descendants()):
                    yield f"server {number}/{process.name()}", process

    def pause(self, seconds: float) -> None:
        super().pause(seconds)
        self._simulation.check()

    def start_again(self) -> None:
        """Start the first server after it was stopped."""
        server = self.servers[0]
        (server.home / "log").replace(server.home / "log-before-restart")
        server.start(*self._options(0))

    def _agents(self) -> int:
        return self.store.redis.zcard(self.store.keys.joined("leases"))

    def _join_tokens(self) -> list[str]:
        tokens = []
        for labels in self.groups:
            tokens += [self.request("POST", "join-tokens", {"labels": labels, "uses": MAX_TASKS})["token"]] * MAX_TASKS
        return tokens[: self.plan.agents]

    def _url(self, server: int) -> str:
        return f"{'https' if self.plan.https else 'http'}://{HOST}:{self._ports[server]}"

    def _options(self, server: int) -> list[str]:
        options = ["--no-agent", "--listen", f"{HOST}:{self._ports[server]}"]
        if self._certificate:
            options += ["--certificate", str(self._certificate.certificate), "--key", str(self._certificate.key)]
        if self.plan.servers > 1:
            options += ["--advertise", self._url(server)]
        return options

    def _start_servers(self, home: Path, cleanup: ExitStack) -> Sequence[ServerProcess]:
        if self.plan.servers == 1:
            server = cleanup.enter_context(ServerProcess(home / "server-1", env=self.plan.server_env))
            return [server.start(*self._options(0))]
        members = new_members(cleanup, home, self.plan.servers)
        for number, member in enumerate(members):
            member.env |= self.plan.server_env
            if number:
                member.join(members[0])
            member.start("--private-address", member.address, *self._options(number))
        # Of two servers, neither can replace the other.
        if len(members) > 2:
            settled(*members)
        return members
