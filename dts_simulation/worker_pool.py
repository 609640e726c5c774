"""Distributes seeds to several processes, and collects the outcomes."""

import json
import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from queue import SimpleQueue
from typing import Any

from dts_simulation.plan import ClusterSize

Outcome = Mapping[str, Any]


class WorkerFailed(Exception):
    """A process of the simulation failed. The message is its error output."""


@dataclass(frozen=True, slots=True)
class SimulationRequest:
    """Which seeds to simulate, and the kind of cluster."""

    first: int = 1
    seeds: int = 1000
    stage: int = 4
    sizes: ClusterSize = field(default_factory=ClusterSize)
    years: bool = False
    """Simulate a schedule over years, instead of tasks over seconds."""
    processes: int = 0
    """The number of processes; 0 means one for each processor core."""
    clocks: bool = False
    """Simulate a clock that jumps ahead and is corrected."""


def run_seeds(order: SimulationRequest) -> Iterator[Outcome]:
    """Yield the outcome of each seed, in the order in which they finish. Raises WorkerFailed.

    The processes are killed when the caller stops iterating.
    """
    count = min(order.processes or os.cpu_count() or 1, order.seeds)
    outcomes: SimpleQueue[Outcome | None] = SimpleQueue()
    errors: list[str] = []
    with _processes(order, count, lambda process: _forward(process, outcomes, errors)):
        left = count
        while left:
            outcome = outcomes.get()
            if outcome is not None:
                yield outcome
                continue
            left -= 1
            if errors:
                raise WorkerFailed(errors[0])


def arguments(**known: Any) -> list[str]:
    """Return the command line of a worker process. `known`: see the end of dts_simulation/worker.py."""
    # -P prevents modules in the current folder from replacing those of dts.
    return [sys.executable, "-P", "-m", "dts_simulation.worker", json.dumps(known)]


def environment() -> dict[str, str]:
    """Return the environment of a worker process. It makes the order of Python's sets the same in all runs."""
    return {**os.environ, "PYTHONHASHSEED": "0"}


@contextmanager
def _processes(order: SimulationRequest, count: int, read: Callable[[subprocess.Popen[str]], None]) -> Iterator[None]:
    """Run `count` worker processes during the `with` block, each with a thread that calls `read`."""
    last = order.first + order.seeds - 1
    started = [
        subprocess.Popen(
            arguments(
                first=order.first + number,
                step=count,
                last=last,
                stage=order.stage,
                sizes=asdict(order.sizes),
                years=order.years,
                clocks=order.clocks,
            ),
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            env=environment(),
        )
        for number in range(count)
    ]
    readers = [threading.Thread(target=read, args=(process,), daemon=True) for process in started]
    for reader in readers:
        reader.start()
    try:
        yield
    finally:
        for process, reader in zip(started, readers, strict=True):
            process.kill()
            reader.join()


def _forward(process: subprocess.Popen[str], outcomes: SimpleQueue[Outcome | None], errors: list[str]) -> None:
    # `with` closes both pipes at the end.
    with process:
        for line in process.stdout or ():
            outcomes.put(json.loads(line))
        stderr = process.stderr.read() if process.stderr else ""
    if process.returncode > 0:
        errors.append(stderr)
    outcomes.put(None)
