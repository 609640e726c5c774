"""Meter: what the servers use during a measurement, and how they serve agents and people."""

import threading
import time
from collections import Counter
from contextlib import suppress
from statistics import median
from typing import Self

import click
import psutil

from benchmarks.fleet.fleet import Fleet
from benchmarks.fleet.ledger import Traffic
from common.domain.errors import Unavailable

MIB = 1_048_576
PROBLEMS_EVERY = 5
"""Every so many requests of the person are that of `dts status`."""


def show(name: str, value: str) -> None:
    click.echo(f"  {name:36}{value}")


class Meter:
    """Measures during its block, and prints the figures at its end. A person makes a request each second."""

    def __init__(self, fleet: Fleet) -> None:
        self._fleet = fleet
        self._over = threading.Event()
        self._threads = [threading.Thread(target=work, daemon=True) for work in (self._ask, self._count_threads)]
        self._api_threads = 0
        self.traffic = Traffic()
        self.latencies: list[float] = []
        self.unanswered = 0
        self.problems: set[str] = set()
        """The kinds that `dts status` has listed."""

    def __enter__(self) -> Self:
        self._fleet.ledger.traffic = self.traffic
        self._began = time.monotonic()
        self._before = {process: _processor_seconds(process) for _, process in self._fleet.processes()}
        self._own_before = time.process_time()
        self._store_before = self._fleet.store.redis.info()
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._over.set()
        self._fleet.ledger.traffic = Traffic()
        seconds = time.monotonic() - self._began
        self._show_processes(seconds)
        self._show_traffic(seconds)
        for thread in self._threads:
            thread.join()
        if self.latencies:
            times = f"median {median(self.latencies):.3f} s, longest {max(self.latencies):.2f} s"
            show("a person's requests", f"{times}; {self.unanswered} of {len(self.latencies)} failed")
        show("problems in `dts status`", ", ".join(sorted(self.problems)) or "none")

    def _ask(self) -> None:
        while not self._over.wait(1):
            began = time.monotonic()
            try:
                if len(self.latencies) % PROBLEMS_EVERY:
                    self._fleet.request("GET", "tasks?limit=10")
                else:
                    self.problems |= {problem["kind"] for problem in self._fleet.request("GET", "problems")["problems"]}
            except Unavailable:
                self.unanswered += 1
            self.latencies.append(time.monotonic() - began)

    def _count_threads(self) -> None:
        while not self._over.wait(2):
            with suppress(psutil.NoSuchProcess):
                threads = [process.num_threads() for name, process in self._fleet.processes() if "api" in name]
                self._api_threads = max([self._api_threads, *threads])

    def _show_processes(self, seconds: float) -> None:
        used: Counter[str] = Counter()
        memory: Counter[str] = Counter()
        for name, process in self._fleet.processes():
            spent = _processor_seconds(process) - self._before.get(process, 0)
            pss = _pss(process)
            for row in (name.partition("/")[0], name):
                used[row] += spent
                memory[row] += pss
        used["the benchmark itself"] = time.process_time() - self._own_before
        memory["the benchmark itself"] = _pss(psutil.Process())
        for row, spent in used.items():
            whole, _, part = row.partition("/")
            figures = f"{100 * spent / seconds:5.1f} % of a core {spent:7.1f} s {memory[row] / MIB:6.0f} MiB (Pss)"
            show(f"  {part}" if part else whole, figures)
        show("the benchmark was late by up to", f"{self.traffic.longest_lag:.2f} s")
        show("most threads of an API", str(self._api_threads))
        store = self._fleet.store.redis.info()
        commands = store["total_commands_processed"]
        if store["run_id"] == self._store_before["run_id"]:
            commands -= self._store_before["total_commands_processed"]
        show("store commands a second", f"{commands / seconds:.0f}")

    def _show_traffic(self, seconds: float) -> None:
        traffic = self.traffic
        show("agents' requests a second", _by_name(traffic.answered, seconds))
        if self._fleet.plan.direct:
            return
        show("new connections a second", f"{traffic.connections / seconds:.0f}")
        show("timeouts", _by_name(traffic.timeouts))
        show("refusals", _by_name(traffic.refusals))
        show("connections refused or cut", _by_name(traffic.cut))
        show("longest gap between renewals", f"{traffic.longest_gap:.1f} s")


def _by_name(requests: Counter[str], divisor: float = 1) -> str:
    return ", ".join(f"{name} {number / divisor:.0f}" for name, number in requests.most_common()) or "none"


def _processor_seconds(process: psutil.Process) -> float:
    with suppress(OSError):
        # The clock of clock_getcpuclockid(3): ticks miss short wake-ups.
        return time.clock_gettime((~process.pid << 3) | 2)
    return 0.0


def _pss(process: psutil.Process) -> int:
    with suppress(psutil.Error):
        return process.memory_full_info().pss
    return 0
