"""Describes the machine, and measures what other programs do meanwhile."""

import contextlib
import os
import platform
import subprocess
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import psutil

from common.process.release import release
from dts_tools.lab.profile import Profile
from dts_tools.lab.servers.redis import redis_binary


def description(profile: str) -> dict[str, str]:
    """Return versions, processor and time. Raises MissingServer if the profile's server is not installed."""
    return {
        "dts": release(),
        "python": f"{platform.python_implementation()} {platform.python_version()}",
        "server": _server(profile),
        "system": f"{platform.system()} {platform.release()}",
        "processor": _processor(),
        "cores": str(len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()),
        "fileSystem": file_system(Path(tempfile.gettempdir())),
        "measuredAt": datetime.now(UTC).isoformat(timespec="seconds"),
    }


def file_system(folder: Path) -> str:
    """Return the type of the file system that has this folder, like "ext4"; '' if it is unknown."""
    types = {Path(partition.mountpoint): partition.fstype for partition in psutil.disk_partitions(all=True)}
    real = folder.resolve()
    return next((types[path] for path in (real, *real.parents) if path in types), "")


@dataclass(slots=True)
class BackgroundLoad:
    """How many cores were used on average by processes other than this one and its descendants."""

    cores: float = 0.0


@contextlib.contextmanager
def measuring_background_load() -> Iterator[BackgroundLoad]:
    """Measure the use of the processor during the block. The value is set at its end.

    Child processes must have been reaped by then, or their time is missing.
    """
    others = BackgroundLoad()
    begun, busy, own = time.monotonic(), _busy(), own_cpu_time()
    try:
        yield others
    finally:
        seconds = max(time.monotonic() - begun, 1e-6)
        others.cores = max(0.0, (_busy() - busy - (own_cpu_time() - own)) / seconds)


def _busy() -> float:
    """Return the processor time of the whole machine since its start, in seconds."""
    times = psutil.cpu_times()._asdict()
    return float(sum(times.get(name, 0.0) for name in ("user", "nice", "system", "irq", "softirq", "steal")))


def own_cpu_time() -> float:
    """Return the processor time of this process and all its descendants, including those that have ended."""
    us = psutil.Process()
    total = 0.0
    for process in [us, *us.children(recursive=True)]:
        with contextlib.suppress(psutil.Error):
            total += sum(process.cpu_times()[:4])
    return total


def _server(profile: str) -> str:
    """Return the server's name and version, like "Redis server v=7.0.15"."""
    command = [str(redis_binary(Profile(profile))), "--version"]
    printed = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    return " ".join(printed.split()[:3])


def _processor() -> str:
    with contextlib.suppress(OSError):
        for line in Path("/proc/cpuinfo").read_text().splitlines():
            if line.startswith("model name"):
                return line.partition(":")[2].strip()
    return platform.processor() or platform.machine()
