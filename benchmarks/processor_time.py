"""Measures the processor time that each process of a stage needs for an empty task.

    python -m benchmarks.processor_time                         stage 3 with Redis, ZooKeeper and Kafka
    python -m benchmarks.processor_time --stage 4 --profile embedded

Stages 1 to 4 run without their tuning unless DTS_TUNING=on is set.

Other programs make tasks need more processor time too, up to twice as much. So to compare two versions, run both in
turns several times, and compare the least.
"""

import json
from collections import defaultdict
from contextlib import closing

import click
import psutil

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.status import Status
from common.domain.task import Submission
from common.redis_client.connect import connect
from common.store.tasks import TaskStore
from dts_tools.bench.noop import TYPE, noops
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.stages import load_stages, stage
from dts_tools.lab.until import until

WARM_UP = 1000
WITHIN = 300.0


@click.command()
@click.option("--stage", "number", type=click.Choice(list(load_stages())), default="3", show_default=True)
@click.option("--profile", type=click.Choice(["embedded", "real"]), default="real", show_default=True)
@click.option("--tasks", type=click.IntRange(1000), default=20_000, show_default=True)
@click.option("--slots", type=click.IntRange(1), default=128, show_default=True, help="Slots of each agent.")
@click.option("--log-level", default="warning", show_default=True)
@click.option("--program", is_flag=True, help="Run /bin/true instead of empty tasks.")
def main(number: str, profile: str, tasks: int, slots: int, log_level: str, *, program: bool) -> None:
    """Run tasks that wait already, and print the processor time for each of them."""
    env = {
        "DTS_EXECUTORS": json.dumps({TYPE: "dts_tools.bench.noop:NoOp"}),
        "DTS_SLOTS": str(slots),
        "DTS_LOG_LEVEL": log_level,
    }
    with (
        Cluster.temporary(stage(number), profile, env=env, hurt=False) as cluster,
        closing(connect(cluster.redis_url)) as redis,
    ):
        store, ids = TaskStore(redis), IdGenerator(SystemClock())

        def ended() -> int:
            return store.counts()[Status.SUCCESS]

        store.submit(_tasks(WARM_UP, program=program), "bench", ids)
        until(lambda: ended() == WARM_UP, WITHIN)
        trees = {member.name: (member.role, _tree(member.pid)) for member in cluster.members()}
        store.submit(_tasks(tasks, program=program), "bench", ids)
        done, before = ended(), {name: _spent(tree) for name, (_, tree) in trees.items()}
        until(lambda: ended() == WARM_UP + tasks, WITHIN)
        spent: defaultdict[str, float] = defaultdict(float)
        for name, (role, tree) in trees.items():
            spent[role] += 1e6 * (_spent(tree) - before[name]) / (WARM_UP + tasks - done)
    for role, microseconds in spent.items():
        click.echo(f"{role:<12}{microseconds:>6.0f} µs")
    click.echo(f"{'all':<12}{sum(spent.values()):>6.0f} µs")


def _tasks(count: int, *, program: bool) -> list[Submission]:
    return [Submission(content=["/bin/true"])] * count if program else noops(count)


def _tree(pid: int) -> list[psutil.Process]:
    root = psutil.Process(pid)
    return [root, *root.children(recursive=True)]


def _spent(tree: list[psutil.Process]) -> float:
    return sum(times.user + times.system for times in (process.cpu_times() for process in tree))


if __name__ == "__main__":
    main()
