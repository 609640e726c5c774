"""Measures what users of `dts server` notice: waiting for results, throughput, commands and idle load."""

import os
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from statistics import median
from typing import Any

import psutil

from common.clock import SystemClock
from dts_tools.bench.measurements import Reading, quantile
from dts_tools.bench.server import DTS, PYTHON, BenchServer, start_server
from dts_tools.bench.spawn_baseline import spawn_rate
from dts_tools.bench.system import WARM_UP, Progress, Target
from dts_tools.bench.throughput import PROGRAM

COMMAND = {"content": "true"}
CALL = {"type": "CALL", "content": "os:getpid"}
PAUSE = 0.05
"""Seconds between two single tasks, so that each finds the server at rest."""
REST = 8.0
"""Seconds from the last task to the measurement of idle load. By then the server rests."""
ECHO = "import os\nwhile line := os.read(0, 100): os.write(1, line)"


def result(_: Target, count: int, progress: Progress) -> list[Reading]:
    """Measure single commands, from the submission until the waiting client has the result."""
    times, floor = [], []
    with start_server() as server:
        for number in range(count):
            floor.append(_time_after_pause(lambda: _run_durably(server.folder / "floor")))
            times.append(_time_after_pause(lambda: server.run_one(COMMAND)))
            progress(number + 1, count)
    return [
        Reading("result.p50", quantile(times, 0.50), quantile(floor, 0.50), tuple(times)),
        Reading("result.p95", quantile(times, 0.95), quantile(floor, 0.95)),
    ]


def commands(_: Target, count: int, progress: Progress) -> list[Reading]:
    """Measure commands a second, from the first submission until the client knows that all have succeeded."""
    return [Reading("commands", _rate({"content": [PROGRAM]}, count, progress), spawn_rate([PROGRAM], count))]


def functions(_: Target, count: int, progress: Progress) -> list[Reading]:
    """Measure calls of a Python function like `commands`: each in a process of its own, and with `reuse`."""
    apart = _rate(CALL, count, lambda done, _: progress(done, 2 * count))
    reused = _rate(CALL | {"reuse": True}, count, lambda done, _: progress(count + done, 2 * count))
    return [
        Reading("functions", apart, spawn_rate([sys.executable, "-c", "pass"], min(count, WARM_UP))),
        Reading("functions.reuse", reused, _pipe_rate(count)),
    ]


def cli(_: Target, count: int, progress: Progress) -> list[Reading]:
    """Measure `dts submit true` from the start of its process to its end, in turns with an empty Python."""
    times, floor = [], []
    with start_server() as server:
        # The first run may have to compile modules.
        server.time_python(DTS, "submit", "true")
        for number in range(count):
            _pause(PAUSE)
            floor.append(server.time_python("pass"))
            times.append(server.time_python(DTS, "submit", "true"))
            progress(number + 1, count)
    return [Reading("cli.submit", median(times), median(floor))]


def idle(_: Target, seconds: int, progress: Progress) -> list[Reading]:
    """Measure the processor time of all the server's processes while it has no task."""
    with start_server() as server:
        _pause(REST)
        begun, before = time.monotonic(), _processor_seconds(server)
        for number in range(seconds):
            _pause(1.0)
            progress(number + 1, seconds)
        after, elapsed = _processor_seconds(server), time.monotonic() - begun
        percent = {process: 100 * (used - before.get(process, 0.0)) / elapsed for process, used in after.items()}
        store = sum(share for (_pid, name), share in percent.items() if name.startswith(("valkey", "redis")))
    return [Reading("idle", sum(percent.values()), store)]


def _rate(task: Mapping[str, Any], count: int, progress: Progress) -> float:
    """Each rate gets a new server, because one may still be archiving the tasks of the last measurement."""
    with start_server() as server:
        server.run_all(task, min(count, WARM_UP), lambda *_: None)
        begun = time.perf_counter()
        server.run_all(task, count, progress)
        return count / (time.perf_counter() - begun)


def _time_after_pause(act: Callable[[], None]) -> float:
    """Return the milliseconds that `act` takes."""
    _pause(PAUSE)
    begun = time.perf_counter()
    act()
    return (time.perf_counter() - begun) * 1000


def _run_durably(file: Path) -> None:
    """Do the least that a durable queue must do: store the task, run it, and store its result."""
    with file.open("ab", buffering=0) as journal:
        journal.write(b"task\n")
        os.fdatasync(journal.fileno())
        os.waitpid(os.posix_spawnp("bash", ["bash", "-c", COMMAND["content"]], os.environ), 0)
        journal.write(b"result\n")
        os.fdatasync(journal.fileno())


def _pipe_rate(count: int) -> float:
    """Return how many lines a second another Python process answers, one after the other."""
    with subprocess.Popen([*PYTHON, ECHO], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as worker:

        def call() -> None:
            if not (worker.stdin and worker.stdout and worker.stdin.write(b"call\n") and worker.stdout.read(100)):
                raise RuntimeError("the Python process that measures the baseline has exited")

        call()
        begun = time.perf_counter()
        for _ in range(count):
            call()
        return count / (time.perf_counter() - begun)


def _processor_seconds(server: BenchServer) -> dict[tuple[int, str], float]:
    """Return the processor time by pid and name. It is read from each process's clock: ticks miss short wake-ups."""
    main, used = psutil.Process(server.pid), {}
    for process in [main, *main.children(recursive=True)]:
        with suppress(psutil.Error, OSError):
            # The id that clock_getcpuclockid(3) returns; Python has no function for it.
            used[process.pid, process.name()] = time.clock_gettime((~process.pid << 3) | 2)
    return used


def _pause(seconds: float) -> None:
    SystemClock().wait(threading.Event(), seconds)
