"""Measures an idle stage: the time until it is ready, its memory and its processor time.

    python -m benchmarks.footprint                     the newest stage, embedded
    python -m benchmarks.footprint --stage 3 --profile real

The sum `without Java` leaves out ZooKeeper and Kafka. For `dts server`, see benchmarks/server.py.
Memory is PSS: shared memory is divided among the processes. Threads of the lab are not included. Only root can measure
agents, because they are not dumpable, to protect their secrets from tasks.
"""

import os
import time
from collections import defaultdict
from contextlib import closing, suppress
from pathlib import Path
from typing import NamedTuple

import click
import psutil

from common.redis_client.connect import connect
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.stages import load_stages, stage
from dts_tools.lab.until import WaitTimeout, until

REST = 5.0
"""How long a stage rests before the measurement, in seconds."""
JAVA = ("zookeeper", "kafka")


class Share(NamedTuple):
    """What a member needs: MiB, its share of a core, and wake-ups a second."""

    mib: float
    cpu: float
    wakeups: float


@click.command()
@click.option("--stage", "number", default=max(load_stages()), show_default=True)
@click.option("--profile", type=click.Choice(["embedded", "real"]), default="embedded", show_default=True)
@click.option("--seconds", default=20.0, show_default=True, help="How long idle processor time is measured.")
def main(number: str, profile: str, seconds: float) -> None:
    """Start a stage, let it rest, and print what it needs. Requires root."""
    if os.geteuid():
        raise click.UsageError("the memory of an agent can be seen by root alone; run it with sudo")
    began = time.monotonic()
    with Cluster.temporary(stage(number), profile, hurt=False) as cluster:
        ready = time.monotonic() - began
        _pass(REST)
        trees = {member.name: (member.role, _tree(member.pid)) for member in cluster.members()}
        with closing(connect(cluster.redis_url)) as redis:
            commands = redis.info("stats")["total_commands_processed"]
            before = {name: (_spent(tree), _wakeups(tree)) for name, (_, tree) in trees.items()}
            _pass(seconds)
            after = {name: (_spent(tree), _wakeups(tree)) for name, (_, tree) in trees.items()}
            commands = redis.info("stats")["total_commands_processed"] - commands
        shares: dict[str, list[Share]] = defaultdict(list)
        for name, (role, tree) in trees.items():
            cpu, wakeups = ((new - old) / seconds for old, new in zip(before[name], after[name], strict=True))
            shares[role].append(Share(_pss(tree) / 1_048_576, cpu, wakeups))
    click.echo(f"stage {number}, {profile}: ready after {ready:.1f} s")
    click.echo(f"{'role':<14}{'members':>8}{'PSS MiB':>10}{'idle CPU':>10}{'wake-ups/s':>12}")
    sums = {"all": [one for found in shares.values() for one in found]}
    if profile == "real":
        sums["without Java"] = [one for role, found in shares.items() if role not in JAVA for one in found]
    for role, found in (shares | sums).items():
        mib, cpu, wakeups = map(sum, zip(*found, strict=True))
        click.echo(f"{role:<14}{len(found):>8}{mib:>10.0f}{cpu:>10.1%}{wakeups:>12.0f}")
    click.echo(f"{commands / seconds:.0f} Redis commands a second, including those of scripts")


def _tree(pid: int) -> list[psutil.Process]:
    root = psutil.Process(pid)
    return [root, *root.children(recursive=True)]


def _pss(tree: list[psutil.Process]) -> float:
    texts = [Path(f"/proc/{process.pid}/smaps_rollup").read_text() for process in tree]
    lines = [line for text in texts for line in text.splitlines() if line.startswith("Pss:")]
    return sum(int(line.split()[1]) for line in lines) * 1024


def _spent(tree: list[psutil.Process]) -> float:
    """From each process's own clock, because clock ticks miss short wake-ups."""
    return sum(time.clock_gettime((~process.pid << 3) | 2) for process in tree)


def _wakeups(tree: list[psutil.Process]) -> int:
    count = 0
    for status in (one for process in tree for one in Path(f"/proc/{process.pid}/task").glob("*/status")):
        # A thread may just have ended.
        with suppress(OSError):
            count += int(status.read_text().partition("\nvoluntary_ctxt_switches:")[2].split()[0])
    return count


def _pass(seconds: float) -> None:
    try:
        until(lambda: False, seconds, every=seconds)
    except WaitTimeout:
        return


if __name__ == "__main__":
    main()
