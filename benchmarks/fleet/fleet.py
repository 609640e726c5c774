"""Fleet: what a scenario can do with the servers and their simulated and real agents."""

import random
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from typing import Any

import click
import psutil
import urllib3

from benchmarks.fleet.ledger import Ledger, Work, line
from common.domain.errors import Unavailable
from common.domain.status import Status
from common.features.workflows.step_spec import MAX_TASKS
from common.store.tasks import TaskStore
from dts_client import Client

PROGRESS_EVERY = 5.0
ANSWER_WITHIN = 30.0
LOGS_READ = 500
"""Of how many tasks the output is read back, for each kind of agent."""


class Stalled(Exception):
    """Something did not happen in time, so no further scenario can run."""


@dataclass(frozen=True, slots=True)
class Plan:
    agents: int
    """Including the real ones."""
    real: int = 2
    direct: bool = False
    servers: int = 1
    https: bool = False
    unpaced: bool = False
    """Whether the simulated agents ignore `outputEvery` and Retry-After."""
    server_env: Mapping[str, str] = field(default_factory=dict)
    agent_env: Mapping[str, str] = field(default_factory=dict)


class Fleet(ABC):
    """A subclass starts the servers and the agents, sets `store`, and calls `_connect`."""

    store: TaskStore

    def __init__(self, plan: Plan, home: Path) -> None:
        self.plan = plan
        self.ledger = Ledger(home)
        self.accepted: list[str] = []
        """The ids of the tasks that `check_tasks` has not checked yet."""
        self._numbers = count()
        self._progress_at = time.monotonic()
        self.groups = [{"group": str(first)} for first in range(0, plan.agents, MAX_TASKS)]
        """The labels of groups of agents, each small enough for one workflow."""

    @abstractmethod
    def lost_leases(self) -> int: ...

    @abstractmethod
    def processes(self) -> Iterator[tuple[str, psutil.Process]]:
        """Yield the processes to measure, each with a name like "server/part"."""

    @abstractmethod
    def _agents(self) -> int:
        """Return how many agents are live."""

    def request(self, method: str, path: str, body: Any = None) -> Any:
        """Ask the API once, as an admin. Raises Unavailable."""
        try:
            answer = self._pool.request(method, f"{self._api_url}/api/v1/{path}", json=body, headers=self._headers)
        except urllib3.exceptions.HTTPError as error:
            raise Unavailable(str(error)) from error
        if answer.status == 429 or answer.status >= 500:
            raise Unavailable(answer.data.decode())
        assert answer.status < 300, answer.data
        return answer.json()

    def insist[T](self, call: Callable[[], T]) -> T:
        """Repeat a call while the server is unavailable. Raises Stalled."""
        end = time.monotonic() + ANSWER_WITHIN
        while True:
            try:
                return call()
            except Unavailable as error:
                if time.monotonic() > end:
                    raise Stalled(f"no request was served for {ANSWER_WITHIN:g} s: {error}") from error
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
            if time.monotonic() > self._progress_at + PROGRESS_EVERY:
                self._progress_at = time.monotonic()
                click.echo(f"    {time.strftime('%X')} {self._progress()}", err=True)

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
            f"{self._agents()} agents; tasks: {self.unfinished()} unfinished, {self.running()} running, "
            f"{self.ledger.all_finished()} finished; {traffic.timeouts.total()} timeouts, "
            f"{traffic.refusals.total()} refusals, {self.lost_leases()} lost leases; "
            f"own lag {traffic.longest_lag:.1f} s"
        )

    def _connect(self, url: str, token: str, ca: str, cleanup: ExitStack) -> None:
        self._api_url = url
        self.client = cleanup.enter_context(Client(url, token, ca=ca))
        # Under overload, the server lets dts_client wait longer than other clients.
        self._headers = {"Authorization": f"Bearer {token}", "User-Agent": "dts-client"}
        self._pool = cleanup.enter_context(
            urllib3.PoolManager(ca_certs=ca or None, retries=False, timeout=ANSWER_WITHIN, maxsize=4)
        )
