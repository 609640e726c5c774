"""Measures what waiting tasks cost a whole `dts server`, and whether they delay other tasks.

\b
python -m benchmarks.backlog
python -m benchmarks.backlog --tasks 10000 --only label --against HEAD

One long task runs all the time. Compare each row with the row `nothing`, which has no waiting tasks.
"""

import tempfile
import threading
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from statistics import median
from typing import Any

import click

from benchmarks.server import JOB, _run_job
from benchmarks.server_usage import processor_seconds
from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.status import Status
from common.domain.task import Submission
from common.store.tasks import TaskStore
from dts_tools.bench.server_speed import COMMAND, PAUSE
from dts_tools.lab.until import until
from tests.stage5.hosting.server.running import ServerProcess
from tests.upgrade.releases import unpack

WAITS: dict[str, dict[str, Any]] = {
    "nothing": {},
    "label": {"labels": {"gpu": "yes"}},
    "limit": {"limits": {"db": 1}},
    "need": {"needs": ["long"]},
}
COLUMNS = ("submission, s", "% of a core", "commands/s", "journal, B/s", "other run, ms")


def measure(server: ServerProcess, store: TaskStore, backlog: list[Submission], seconds: float) -> Iterator[float]:
    """Yield the values of COLUMNS. The submission has ended when a later run has succeeded."""
    ids = IdGenerator(SystemClock())
    store.submit([Submission.of(task_id="long", content="sleep 3600", timeout=3600, limits={"db": 1})], "bench", ids)
    until(lambda: store.counts()[Status.RUNNING], 60)
    began = time.monotonic()
    store.submit(backlog, "bench", ids)
    store.submit([Submission.of(task_id="later", content="true")], "bench", ids)
    until(lambda: store.redis.hget(store.keys.task("later"), "status") == "SUCCESS", 600, every=0.1)
    yield time.monotonic() - began
    threading.Event().wait(seconds)
    before = _counters(server, store)
    threading.Event().wait(seconds)
    for first, last in zip(before, _counters(server, store), strict=True):
        yield (last - first) / seconds
    yield 1000 * median(_run_job(server, 9, PAUSE))


def _counters(server: ServerProcess, store: TaskStore) -> tuple[float, float, float]:
    """The journal shrinks when the store rewrites it, so its growth can be negative."""
    info = store.redis.info()
    return 100 * sum(processor_seconds(server).values()), info["total_commands_processed"], info["aof_current_size"]


def _with_new_server(env: Mapping[str, str], backlog: list[Submission], seconds: float) -> list[float]:
    with tempfile.TemporaryDirectory() as home, ServerProcess(Path(home), env=env) as server:
        with server.start().client() as client:
            client.put_job(JOB, task=COMMAND)
        with server.store() as store:
            return list(measure(server, store, backlog, seconds))


@click.command(help=__doc__)
@click.option("--tasks", type=click.IntRange(1), default=100_000, show_default=True)
@click.option("--only", type=click.Choice(list(WAITS)), multiple=True, help="What they wait for. Can be repeated.")
@click.option("--seconds", type=click.FloatRange(1), default=120.0, help="For how long to settle, and then to measure.")
@click.option("--against", metavar="RELEASE", help="A release or a commit to measure in turns with this folder.")
def main(tasks: int, only: tuple[str, ...], seconds: float, against: str | None) -> None:
    with tempfile.TemporaryDirectory() as folder:
        versions = {against: {"PYTHONPATH": str(unpack(against, Path(folder)))}} if against else {}
        versions["today"] = {}
        click.echo(f"{'waits for':20}" + "".join(f"{column:>15}" for column in COLUMNS))
        for name in only or WAITS:
            backlog = [Submission.of(content="true", **WAITS[name])] * tasks if WAITS[name] else []
            for version, env in versions.items():
                values = _with_new_server(env, backlog, seconds)
                click.echo(f"{name:10}{version:10}" + "".join(f"{value:15.1f}" for value in values))


if __name__ == "__main__":
    main()
