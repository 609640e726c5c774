"""Measures how soon a waiting client gets a result from `dts server`, and what waiting clients cost the others.

python -m benchmarks.waiting latency     POST `true`, then GET with `Prefer: wait`; client.run; a workflow; a log stream
python -m benchmarks.waiting crowd       submissions with and without 1,000 waiting clients

Run it as root: the server's processes don't let other processes of their user read their processor time.
"""

import http.client
import json
import resource
import selectors
import statistics
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import click

from tests.stage5.hosting.server.running import ServerProcess

TASKS = "/api/v1/tasks"
LATER = "2100-01-01T00:00:00Z"
CHAIN = 5


class Connection:
    """One HTTP connection that stays open."""

    def __init__(self, server: ServerProcess) -> None:
        self.http = http.client.HTTPConnection(urlsplit(server.url).netloc, timeout=90)
        self._headers = {"Authorization": f"Bearer {server.token}", "Content-Type": "application/json"}

    def send(self, method: str, path: str, body: object = None, wait: int = 0) -> None:
        headers = self._headers | ({"Prefer": f"wait={wait}"} if wait else {})
        self.http.request(method, path, json.dumps(body) if body else None, headers)

    def receive(self) -> Any:
        answer = self.http.getresponse()
        document = json.loads(answer.read())
        assert answer.status < 300, document
        return document

    def ask(self, method: str, path: str, body: object = None, wait: int = 0) -> Any:
        self.send(method, path, body, wait)
        return self.receive()

    def run(self) -> None:
        task_id = self.ask("POST", TASKS, {"content": "true"})["taskId"]
        assert self.ask("GET", f"{TASKS}/{task_id}", wait=30)["status"] == "SUCCESS"

    def close(self) -> None:
        self.http.close()


@contextmanager
def _server() -> Iterator[ServerProcess]:
    with tempfile.TemporaryDirectory() as home, ServerProcess(Path(home)) as server:
        with server.start().client() as client:
            client.run("true")
        yield server
        server.stop()


def _processor_ms(server: ServerProcess) -> Counter[str]:
    """By the names of the processes. From the scheduler's statistics, because clock ticks miss short wake-ups."""
    used: Counter[str] = Counter()
    for process in server.descendants():
        with suppress(Exception):
            threads = Path(f"/proc/{process.pid}/task").glob("*/schedstat")
            used[process.name()] += sum(int(one.read_text().split()[0]) for one in threads) // 1_000_000
    return used


def _measure(server: ServerProcess, what: str, act: Callable[[], object], seconds: float, gap: float) -> None:
    """Repeat `act` with pauses of about `gap` seconds, and print its times."""
    act()
    times: list[float] = []
    before, end = _processor_ms(server), time.monotonic() + seconds
    while time.monotonic() < end or len(times) < 2:
        began = time.monotonic()
        act()
        times.append(1000 * (time.monotonic() - began))
        # Pauses differ, so that the rounds don't keep step with a poll.
        threading.Event().wait(gap * (len(times) * 0.618 % 1))
    used = _processor_ms(server) - before
    parts = ", ".join(f"{name} {ms / len(times):.1f}" for name, ms in used.most_common(5))
    slow = statistics.quantiles(times, n=20, method="inclusive")[-1]
    click.echo(f"{what:40} median {statistics.median(times):6.1f} ms, 95 % {slow:6.1f} ms, {len(times):4} times")
    click.echo(f"{'':40} processor {used.total() / len(times):.1f} ms each: {parts}")


@click.group(help=__doc__)
def main() -> None: ...


@main.command()
@click.option("--seconds", default=8.0, show_default=True, help="For each measurement.")
def latency(seconds: float) -> None:
    """The time from a submission until its client has the result."""
    chain = {f"t{n}": {"content": "true", "needs": [f"t{n - 1}"] if n else []} for n in range(CHAIN)}
    with _server() as server, server.client() as client, closing(Connection(server)) as connection:
        acts: dict[str, Callable[[], object]] = {
            "POST, then GET with Prefer: wait": connection.run,
            "client.run": lambda: client.run("true"),
            "client.submit, then follow": lambda: list(client.follow(client.submit("echo hello").task_id)),
            f"a workflow: a chain of {CHAIN} tasks": lambda: client.wait_for_workflow(client.submit_workflow(chain)),
        }
        for what, act in acts.items():
            _measure(server, what, act, seconds, gap=0.05)


@main.command()
@click.option("--clients", default=1000, show_default=True, help="How many wait, each for its own task.")
@click.option("--seconds", type=click.FloatRange(0, 20), default=6.0, show_default=True, help="For each measurement.")
def crowd(clients: int, seconds: float) -> None:
    """What waiting clients cost the others, and how soon all are answered when their tasks end."""
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    with _server() as server, server.client() as client, ExitStack() as opened:
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))

        def measure(waiting: int) -> None:
            with closing(Connection(server)) as own:
                task = {"content": "true", "startAt": LATER}
                _measure(server, f"POST while {waiting} wait", lambda: own.ask("POST", TASKS, task), seconds, gap=0)
                _measure(server, f"POST and GET while {waiting} wait", own.run, seconds, gap=0)

        ids = [one.task_id for one in client.submit_all([{"content": "true", "start_at": LATER}] * clients)]
        measure(0)
        waiting = [opened.enter_context(closing(Connection(server))) for _ in ids]
        answered = opened.enter_context(selectors.DefaultSelector())
        for connection, task_id in zip(waiting, ids, strict=True):
            # The first request makes sure that the server has caught up.
            connection.ask("GET", "/healthz")
            connection.send("GET", f"{TASKS}/{task_id}", wait=60)
            answered.register(connection.http.sock, selectors.EVENT_READ)
        threading.Event().wait(2)
        measure(clients - len(answered.select(0)))
        began = time.monotonic()
        client.cancel(ids)
        ended = sum(connection.receive()["status"] == "CANCELLED" for connection in waiting)
        click.echo(f"{ended} of {clients} clients had their results {time.monotonic() - began:.2f} s after the cancel")


if __name__ == "__main__":
    main()
