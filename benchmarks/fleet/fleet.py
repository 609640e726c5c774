"""Fleet: servers on loopback with their simulated and real agents, and what a scenario can do with them."""

import random
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from typing import Any, TypeVar

import click
import urllib3

from benchmarks.fleet.agent import SLOTS
from benchmarks.fleet.client import HOST
from benchmarks.fleet.ledger import Ledger, Work, line
from benchmarks.fleet.simulation import Simulation
from common.domain.errors import Unavailable
from common.domain.status import Status
from common.features.workflows.step_spec import MAX_TASKS
from dts_client import Client
from stage5_ops.hosting.server.addresses import Address
from tests.stage5.agents.joined.servers import JoinedAgent
from tests.stage5.hosting.server.members import new_members, settled
from tests.stage5.hosting.server.running import ServerProcess
from tests.support.certificates import create_certificate

PROGRESS_EVERY = 5.0
ANSWER_WITHIN = 30.0
LOGS_READ = 500
"""Of how many tasks the output is read back, for each kind of agent."""
T = TypeVar("T")


class Stalled(Exception):
    """Something did not happen in time, so no further scenario can run."""


@dataclass(frozen=True, slots=True)
class Plan:
    agents: int
    """Including the real ones."""
    real: int = 2
    servers: int = 1
    https: bool = False
    released: bool = False
    """Whether the simulated agents behave like those of version 0.16."""
    server_env: Mapping[str, str] = field(default_factory=dict)
    agent_env: Mapping[str, str] = field(default_factory=dict)


class Fleet:
    """Starts the servers, and waits until all agents have joined. `cleanup` kills them. Raises Stalled."""

    def __init__(self, plan: Plan, home: Path, cleanup: ExitStack) -> None:
        self.plan = plan
        self.ledger = Ledger(home)
        self.accepted: list[str] = []
        """The ids of the tasks that `check_tasks` has not checked yet."""
        self._numbers = count()
        self._progress_at = time.monotonic()
        self._certificate = create_certificate(home) if plan.https else None
        self._ports = [Address(HOST, 0).reserve(cleanup).port for _ in range(plan.servers)]
        self.servers = self._start_servers(home, cleanup)
        self.store = cleanup.enter_context(self.servers[0].store())
        ca = str(self._certificate.ca) if self._certificate else ""
        token = self.servers[0].token
        self.client = cleanup.enter_context(Client(self._url(0), token, ca=ca))
        self._headers = {"Authorization": f"Bearer {token}"}
        self._pool = cleanup.enter_context(
            urllib3.PoolManager(ca_certs=ca or None, retries=False, timeout=ANSWER_WITHIN, maxsize=4)
        )
        self.groups = [{"group": str(first)} for first in range(0, plan.agents, MAX_TASKS)]
        """The labels of groups of agents, each small enough for one workflow."""
        tokens = self._join_tokens()
        env = {"DTS_SLOTS": str(SLOTS), "SSL_CERT_FILE": ca, **plan.agent_env}
        self.real = [JoinedAgent(f"real-{number}", home / f"real-{number}", env) for number in range(plan.real)]
        for agent in self.real:
            cleanup.enter_context(agent).join(self._url(0), tokens.pop())
        self._simulation = Simulation(self._ports, tokens, self.ledger, ca=ca, released=plan.released)
        cleanup.enter_context(closing(self._simulation))
        self.wait(lambda: self._leases() == plan.agents, 120 + plan.agents / 5, "all agents have joined")

    def request(self, method: str, path: str, body: Any = None) -> Any:
        """Ask the API once, as an admin. Raises Unavailable."""
        try:
            answer = self._pool.request(method, f"{self._url(0)}/api/v1/{path}", json=body, headers=self._headers)
        except urllib3.exceptions.HTTPError as error:
            raise Unavailable(str(error)) from error
        if answer.status == 429 or answer.status >= 500:
            raise Unavailable(answer.data.decode())
        assert answer.status < 300, answer.data
        return answer.json()

    def insist(self, call: Callable[[], T]) -> T:
        """Repeat a call while the server is unavailable. Raises Stalled."""
        end = time.monotonic() + ANSWER_WITHIN
        while True:
            try:
                return call()
            except Unavailable as error:
                if time.monotonic() > end:
                    raise Stalled(f"the API has served no request for {ANSWER_WITHIN:g} s: {error}") from error
                threading.Event().wait(1)

    def submit(self, work: Work, tasks: int, **fields: Any) -> list[str]:
        """Submit so many tasks, and return their ids."""
        task_ids = [f"task-{next(self._numbers)}" for _ in range(tasks)]
        task = {"content": self.ledger.command(work), **fields}
        for first in range(0, tasks, 1000):
            self._submit_batch([{"taskId": task_id, **task} for task_id in task_ids[first : first + 1000]])
        return task_ids

    def submit_on_each(self, work: Work) -> None:
        """Run one task on each agent."""
        for labels in self.groups:
            workflow_id = f"rollout-{next(self._numbers)}"
            step = {"content": self.ledger.command(work), "onEach": True, "labels": labels}
            body = {"workflowId": workflow_id, "tasks": {"step": step}}
            self.insist(lambda body=body: self.request("POST", "workflows", body))
            machines = min(MAX_TASKS, self.plan.agents - int(labels["group"]))
            self.accepted += [f"{workflow_id}.step.{number}" for number in range(machines)]

    def unfinished(self) -> int:
        return sum(tasks for status, tasks in self.insist(self.store.counts).items() if not status.final)

    def running(self) -> int:
        return self.insist(self.store.counts)[Status.RUNNING]

    def lost_leases(self) -> int:
        return self.ledger.lost_leases + sum(agent.log.count("lease lost") for agent in self.real)

    def wait(self, condition: Callable[[], object], within: float, what: str) -> float:
        """Return the seconds until the condition holds, and print the progress meanwhile. Raises Stalled."""
        began = time.monotonic()
        while not condition():
            if time.monotonic() > began + within:
                raise Stalled(f"not within {within:.0f} s: {what}. {self._progress()}")
            self.pause(0.2)
        return time.monotonic() - began

    def pause(self, seconds: float) -> None:
        """Let time pass, and print the progress meanwhile."""
        end = time.monotonic() + seconds
        while (left := end - time.monotonic()) > 0:
            threading.Event().wait(min(1, left))
            self._simulation.check()
            if time.monotonic() > self._progress_at + PROGRESS_EVERY:
                self._progress_at = time.monotonic()
                click.echo(f"    {time.strftime('%X')} {self._progress()}", err=True)

    def start_again(self) -> None:
        """Start the first server after it was stopped."""
        server = self.servers[0]
        (server.home / "log").replace(server.home / "log-before-restart")
        server.start(*self._options(0))

    def check_tasks(self) -> Iterator[str]:
        """Yield what is wrong with the accepted tasks. Each must have run once, and be stored with all its output."""
        task_ids = self.accepted
        self.accepted = []
        starts = self.ledger.starts + self.ledger.real_starts()
        with self.store.redis.pipeline(transaction=False) as pipe:
            for task_id in task_ids:
                pipe.hget(self.store.keys.task(task_id), "status")
            statuses = dict(zip(task_ids, pipe.execute(), strict=True))
        faults = {
            "never ran": [task_id for task_id in task_ids if not starts[task_id]],
            "ran more than once": [task_id for task_id in task_ids if starts[task_id] > 1],
            "did not succeed": [task_id for task_id in task_ids if statuses[task_id] != Status.SUCCESS],
            "of simulated agents lack output": self._with_wrong_output(task_ids, self.ledger.printed),
            "of real agents lack output": self._with_wrong_output(task_ids, self.ledger.real_printed()),
        }
        for fault, found in faults.items():
            if found:
                yield f"{len(found)} tasks {fault}, such as {found[0]}"
        if self.ledger.gaps:
            yield f"confirmed output was missing {self.ledger.gaps} times"

    def _with_wrong_output(self, task_ids: Sequence[str], printed: Mapping[str, int]) -> list[str]:
        def is_whole(task_id: str) -> bool:
            return self.insist(lambda: self.client.log(task_id)) == "".join(map(line, range(1, printed[task_id] + 1)))

        with_output = [task_id for task_id in task_ids if printed.get(task_id)]
        sample = random.sample(with_output, min(LOGS_READ, len(with_output)))
        with ThreadPoolExecutor(4) as readers:
            return [task_id for task_id, whole in zip(sample, readers.map(is_whole, sample), strict=True) if not whole]

    def _submit_batch(self, tasks: list[dict[str, Any]]) -> None:
        results = self.insist(lambda: self.request("POST", "tasks:batch", {"tasks": tasks}))["results"]
        assert all(result["status"] < 300 for result in results), results
        self.accepted += [task["taskId"] for task in tasks]

    def _progress(self) -> str:
        traffic = self.ledger.traffic
        return (
            f"{self._leases()} agents; tasks: {self.unfinished()} unfinished, {self.running()} running, "
            f"{self.ledger.all_finished()} finished; {traffic.timeouts.total()} timeouts, "
            f"{traffic.refusals.total()} refusals, {self.lost_leases()} lost leases; "
            f"own lag {traffic.longest_lag:.1f} s"
        )

    def _leases(self) -> int:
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
