"""Measures how much of a rate a whole `dts server` reaches while many tasks wait for it.

\b
python -m benchmarks.rates
python -m benchmarks.rates --tasks 5000 20

The arguments are starts per second. The first gets the whole backlog, and the others enough for their measurement.
"""

import tempfile
import threading
import time
from bisect import bisect_right
from collections.abc import Iterator
from pathlib import Path
from statistics import median

import click

from benchmarks.server import JOB, _run_job
from benchmarks.server_usage import processor_seconds
from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.status import Status
from common.domain.task import Submission, Task
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds
from dts_tools.bench.server_speed import COMMAND, PAUSE
from dts_tools.lab.until import until
from tests.stage5.hosting.server.running import ServerProcess

RATES = (20, 50, 100, 200, 500)
SETTLE = 2.0
COLUMNS = ("next task, ms", "% of a core", "other run, ms", "% of the rate", "most in 1 s", "handed back")


def measure(server: ServerProcess, store: TaskStore, rate: int, tasks: int, seconds: float) -> Iterator[float]:
    """Yield the values of COLUMNS. The next task has no rate, and is submitted right after the backlog."""
    ids = IdGenerator(SystemClock())
    store.submit([Submission.of(content=["true"], rates={"bank": f"{rate}/s"})] * tasks, "bench", ids)
    submitted = time.monotonic()
    store.submit([Submission.of(task_id="next", content="true")], "bench", ids)
    until(lambda: store.redis.hget(store.keys.task("next"), "status") == "SUCCESS", 600, every=0.01)
    yield 1000 * (time.monotonic() - submitted)
    threading.Event().wait(SETTLE)
    began = store.now()
    used_before = sum(processor_seconds(server).values())
    threading.Event().wait(seconds)
    yield 100 * (sum(processor_seconds(server).values()) - used_before) / seconds
    yield 1000 * median(_run_job(server, 5, PAUSE))
    ended = _ended_with_rates(store)
    starts = sorted(to_seconds(task.started_at) for task in ended)
    yield 100 * sum(began <= start < began + seconds for start in starts) / (rate * seconds)
    yield max(bisect_right(starts, start + 1) - number for number, start in enumerate(starts))
    yield sum(task.attempt - 1 for task in ended)


def _ended_with_rates(store: TaskStore) -> list[Task]:
    ids = store.redis.zrange(store.keys.index(Status.SUCCESS), 0, -1)
    return [
        task for task in store.get_many_or_errors(list(map(str, ids))) if isinstance(task, Task) and task.spec.rates
    ]


def _with_new_server(rate: int, tasks: int, seconds: float) -> list[float]:
    with tempfile.TemporaryDirectory() as home, ServerProcess(Path(home), env={"DTS_SLOTS": "32"}) as server:
        with server.start().client() as client:
            client.put_job(JOB, task=COMMAND)
        _run_job(server, 1, PAUSE)
        with server.store() as store:
            return list(measure(server, store, rate, tasks, seconds))


@click.command(help=__doc__)
@click.argument("rates", type=click.IntRange(1), nargs=-1)
@click.option("--tasks", type=click.IntRange(1), default=100_000, show_default=True, help="The backlog.")
@click.option("--seconds", type=click.FloatRange(1), default=15.0, help="For how long to measure each rate.")
def main(rates: tuple[int, ...], tasks: int, seconds: float) -> None:
    click.echo(f"{'rate':>8}{'tasks':>8}" + "".join(f"{column:>15}" for column in COLUMNS))
    for number, rate in enumerate(rates or RATES):
        backlog = int(2 * rate * (SETTLE + seconds)) if number else tasks
        values = _with_new_server(rate, backlog, seconds)
        click.echo(f"{rate:6}/s{backlog:8}" + "".join(f"{value:15.1f}" for value in values))


if __name__ == "__main__":
    main()
