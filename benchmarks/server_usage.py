"""Reads what the processes of a running `dts server` have used, and prints that beside another release's figures."""

import resource
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from statistics import median

import click
import psutil

from tests.stage5.hosting.server.running import ServerProcess

MIB = 1_048_576
Rows = Iterator[tuple[str, float]]


def count_scripts(server: ServerProcess) -> int:
    with server.store() as store:
        return int(store.redis.info("commandstats")["cmdstat_evalsha"]["calls"])


def read_parts(server: ServerProcess, read: Callable[[psutil.Process], float]) -> dict[str, float]:
    """Return the sum for each name that the server's processes have."""
    assert server.process
    sums: dict[str, float] = defaultdict(float)
    for part in (psutil.Process(server.process.pid), *server.descendants()):
        with suppress(psutil.NoSuchProcess, OSError):
            sums[part.name()] += read(part)
    return sums


def pss(part: psutil.Process) -> float:
    return part.memory_full_info().pss


def processor_seconds(server: ServerProcess) -> dict[str, float]:
    def read(part: psutil.Process) -> float:
        ended = part.cpu_times()
        # The clock of clock_getcpuclockid(3): ticks miss short wake-ups.
        return time.clock_gettime((~part.pid << 3) | 2) + ended.children_user + ended.children_system

    return read_parts(server, read)


def wake_ups(server: ServerProcess) -> dict[Path, int]:
    """Return how often each thread of the server has been given a processor."""
    counts = {}
    for part in server.descendants():
        for file in Path(f"/proc/{part.pid}/task").glob("*/schedstat"):
            with suppress(OSError):
                counts[file] = int(file.read_text().split()[2])
    return counts


def used_since(before: Mapping[str, float], server: ServerProcess) -> dict[str, float]:
    return {name: used - before.get(name, 0) for name, used in processor_seconds(server).items()}


def by_part(name: str, parts: Mapping[str, float], factor: float) -> Rows:
    yield name, sum(parts.values()) * factor
    for part, value in parts.items():
        yield f"{name}/{part}", value * factor


def children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def print_medians(rows: Mapping[str, Mapping[str, list[float]]], versions: Sequence[str]) -> None:
    click.echo(f"{'median (lowest to highest)':46}" + "".join(f"{version:>9}{'':20}" for version in versions).rstrip())
    for name in sorted(rows, key=lambda name: list(rows).index(name.partition("/")[0])):
        line = f"{'  ' + name.partition('/')[2] if '/' in name else name:46}"
        columns = [rows[name].get(version, [0.0]) for version in versions]
        for values in columns:
            line += f"{median(values):9.2f}" + f" ({min(values):.4g} to {max(values):.4g})".ljust(20)
        if len(columns) > 1 and "/" not in name:
            line += f"{median(columns[1]) / median(columns[0]):.2f} ×"
        click.echo(line.rstrip())
