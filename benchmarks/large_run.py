"""Measures a workflow of two steps on `dts server`: alone, and while a large run is created, cancelled and archived.

The large run's tasks ask for a label that no agent has. So they all wait in the queue, and the slots stay free.
"""

import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import mean, median
from typing import Any

import click

from common.domain.status import Status
from dts_client import Client
from tests.stage5.hosting.server.running import ServerProcess

SMALL: dict[str, Any] = {
    "first": {"content": 'echo 1 > "$TASK_RETURN"', "returns": "json"},
    "second": {"content": "true", "params": {"number": {"task": "first"}}},
}
WAITING = {"content": "true", "labels": {"machine": "missing"}}
ITEMS, PAUSE, ALONE = 1000, 0.5, 8.0
"""The items of each inner step; the seconds between two small workflows, and for how long they run alone."""


def large_run(client: Client, shape: str, count: int) -> dict[str, Any]:
    """Return the steps of a run that has `count` times ITEMS tasks for agents."""
    inner = WAITING | ({"shards": ITEMS} if shape == "shards" else {"forEach": list(range(ITEMS))})
    if shape == "flat":
        return {f"each{number}": inner for number in range(count)}
    client.put_job("inner", params={"part": {"type": "integer"}}, workflow={"tasks": {"each": inner}})
    return {"parts": {"job": "inner", "forEach": list(range(count)), "params": {"part": {"from": "item"}}}}


def measure(client: Client, phase: str, done: Callable[[], bool], alone: float = 0) -> float:
    """Run the small workflow again and again until the phase is done. Prints a row, and returns the median."""
    began, times = time.monotonic(), list[float]()
    while not (times and done()):
        started = time.monotonic()
        ended = client.wait_for_workflow(client.submit_workflow(SMALL), 300)
        assert ended["status"] == Status.SUCCESS, ended
        times.append(1000 * (time.monotonic() - started))
        threading.Event().wait(PAUSE)
    usual = median(times)
    click.echo(
        f"{phase:<8}{time.monotonic() - began:9.1f}{len(times):6}{usual:11.0f}{mean(times):9.0f}{max(times):12.0f}"
        f"{usual / (alone or usual):16.1f}"
    )
    return usual


@click.command(help=__doc__)
@click.option("--tasks", type=click.IntRange(ITEMS, 400_000), default=100_000, show_default=True)
@click.option(
    "--shape",
    type=click.Choice(["items", "shards", "flat"]),
    default="items",
    show_default=True,
    help="Child runs with 1,000 items or shards each, or one workflow whose steps have 1,000 items each.",
)
def main(tasks: int, shape: str) -> None:
    with (
        tempfile.TemporaryDirectory() as folder,
        ServerProcess(Path(folder)) as server,
        server.start().client() as client,
        server.store() as store,
        ThreadPoolExecutor(1) as colleague,
    ):

        def waiting() -> int:
            return int(store.redis.zcard(store.keys.index(Status.PENDING)))

        steps = large_run(client, shape, tasks // ITEMS)
        client.wait_for_workflow(client.submit_workflow(SMALL), 60)
        click.echo("phase     seconds  runs  median ms  mean ms  longest ms  median / alone")
        end = time.monotonic() + ALONE
        alone = measure(client, "alone", lambda: time.monotonic() > end)
        run_id = client.submit_workflow(steps)
        measure(client, "create", lambda: waiting() >= tasks - tasks % ITEMS, alone)
        cancel = colleague.submit(client.cancel_workflow, run_id)
        measure(client, "cancel", lambda: cancel.done() and bool(cancel.result()) and not waiting(), alone)
        end = time.monotonic() + ALONE
        measure(client, "archive", lambda: time.monotonic() > end, alone)
        assert client.wait_for_workflow(run_id, 60)["status"] == Status.CANCELLED


if __name__ == "__main__":
    main()
