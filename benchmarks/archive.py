"""Measures the archive: Redis' memory for each archived run, the rate of archiving, and what it costs commands.

\b
python -m benchmarks.archive                      SQLite and a folder
python -m benchmarks.archive --servers            PostgreSQL and S3, on this machine
python -m benchmarks.archive --only throughput
"""

import os
import random
import statistics
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

import click
import psutil
from redis import Redis

from common.clock import SystemClock
from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.ids import IdGenerator
from common.domain.result import Result
from common.domain.status import Status
from common.domain.task import Submission
from common.redis_client.connect import connect
from common.store.leases import Leases
from common.store.tasks import TaskStore
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.cluster.infra import servers
from dts_tools.lab.profile import Profile
from dts_tools.lab.stages import stage
from dts_tools.lab.until import until
from stage5_ops.history.archive.keys import ArchiveKeys
from tests.stage5.roles import roles

OUTPUT = 20_000
COMMAND = "/usr/local/bin/backup --all"
PORTION = 10_000
"""So many runs wait at once, which keeps Redis below 1 GB."""
BATCH = 200
WITHIN = 600.0
BEHIND = 1000
"""The archiver looks at its queue once a second. Waiting for that last look would count idle time as its cost."""
WORDS = ("copied", "checked", "skipped", "uploaded", "retrying", "connected to", "compressed", "verified")


def log_text(rng: random.Random, size: int = OUTPUT) -> str:
    """Return `size` bytes that compress like a real log, to about a quarter."""
    lines = (
        f"2027-01-01T02:{line // 60:02}:{line % 60:02}.{rng.randrange(1000):03}Z INFO {rng.choice(WORDS)} "
        f"/srv/data/part-{rng.randrange(10**6):06}.csv ({rng.randrange(10**7)} bytes)\n"
        for line in range(size // 60 + 1)
    )
    return "".join(lines)[:size]


class NewArchive(NamedTuple):
    """The settings of an empty archive, and the pids of its servers."""

    settings: Mapping[str, str]
    pids: Sequence[int] = ()


@contextmanager
def new_archive(*, on_servers: bool) -> Iterator[NewArchive]:
    if on_servers:
        with Cluster.temporary(servers(("postgres", "s3")), Profile.REAL) as cluster:
            settings = {name: value for name, value in cluster.environment.items() if name.startswith("DTS_ARCHIVE")}
            yield NewArchive(settings, pids_of(cluster))
    else:
        with tempfile.TemporaryDirectory(prefix="dts-archive-") as folder:
            yield NewArchive(
                {"DTS_ARCHIVE_URL": f"sqlite:///{folder}/archive.db", "DTS_ARCHIVE_FILES": f"{folder}/files"}
            )


def end_runs(store: TaskStore, count: int, texts: list[str], command: str = COMMAND) -> None:
    """Store runs as an agent would, but without running them."""
    Leases(store.redis, store.keys).take("agent-1", "boot-1", WITHIN, {"slots": BATCH})
    ids = IdGenerator(SystemClock())
    for first in range(0, count, BATCH):
        task = Submission(content=command, name="backup")
        store.submit([task] * min(BATCH, count - first), "benchmark", ids)
        ends = []
        for granted, text in zip(store.claim("agent-1", "boot-1", BATCH) or (), texts, strict=False):
            # An agent's result has the first KiB and the last three of such output.
            result = Result(
                Status.SUCCESS, exit_code=0, output=text[:1024] + text[1024:][-3072:], output_bytes=len(text)
            )
            ends.append(FinishedAttempt(granted, result, LogChunk(granted, 0, text)))
        store.report(ends, "agent-1")


def used(redis: Redis) -> int:
    """Return Redis' memory without the buffers of its clients, which don't grow with the number of runs."""
    memory = redis.info("memory")
    return int(memory["used_memory"] - memory["mem_clients_normal"])


def pids_of(cluster: Cluster) -> list[int]:
    return [member.pid for member in cluster.members()]


def processor_seconds(pids: Sequence[int]) -> float:
    """Return the processor time of these processes and their children. Other programs change it less than the clock."""
    roots, total = [psutil.Process(pid) for pid in pids], 0.0
    for process in {one for root in roots for one in (root, *root.children(recursive=True))}:
        with suppress(psutil.NoSuchProcess):
            total += sum(process.cpu_times()[:4])
    return total


def measure_archiving(runs: int, archive: NewArchive) -> None:
    """Let one task-manager archive runs that have ended while it was stopped, so that nothing else takes its time."""
    texts = [log_text(random.Random(seed)) for seed in range(BATCH)]
    with ExitStack() as stack:
        cluster = stack.enter_context(Cluster.temporary(servers(("redis",)), Profile.REAL))
        redis = stack.enter_context(connect(cluster.redis_url))
        redis.config_set("appendonly", "no")
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        settings = {**archive.settings, "DTS_REDIS_URL": cluster.redis_url, "DTS_RPC_SECRET": "known to this run alone"}
        system, store = stack.enter_context(roles(folder, settings)), TaskStore(redis)
        keys, timed, seconds, busy = ArchiveKeys(store.keys), 0, 0.0, 0.0
        system.start("manager-1")
        until(lambda: redis.exists(keys.id), WITHIN)
        before, pids = used(redis), [os.getpid(), *pids_of(cluster), *archive.pids]
        for first in range(0, runs, PORTION):
            system.stop("manager-1")
            end_runs(store, min(PORTION, runs - first), texts)
            system.start("manager-1")
            waiting, began, spent = redis.zcard(keys.queue), time.monotonic(), processor_seconds(pids)
            until(lambda: not redis.exists(keys.queue), WITHIN, every=0.05, what="the end of archiving")
            timed, seconds = timed + waiting, seconds + time.monotonic() - began
            busy += processor_seconds(pids) - spent
        until(lambda: not redis.exists(keys.output), WITHIN, every=0.5, what="all output to leave Redis")
        if redis.zcard(store.keys.all_tasks) != runs or redis.exists(keys.failed):
            raise click.ClickException(f"not all runs are archived and still in Redis:\n{system.log('manager-1')}")
        click.echo(f"Redis holds {(used(redis) - before) / runs:,.0f} bytes for each of {runs:,} runs (aim 4,000)")
        click.echo(
            f"archived {timed / seconds:,.0f} runs a second (aim 1,000), {1000 * busy / timed:.2f} ms of CPU each"
        )


def run_commands(count: int, archive: NewArchive) -> tuple[float, float]:
    """Run commands on stage 5. Returns how many end in a second, and the milliseconds of processor time for each.

    The time ends when all have ended, and at most BEHIND wait for the archive. The processor time includes those too.
    """
    settings = {**archive.settings, "DTS_SLOTS": "8"}
    sizes = {"agents": 2, "schedulers": 1, "managers": 1, "apis": 1}
    with (
        Cluster.temporary(stage("5"), env=settings, hurt=False, **sizes) as cluster,
        connect(cluster.redis_url) as redis,
    ):
        store, ids = TaskStore(redis), IdGenerator(SystemClock())
        queue = ArchiveKeys(store.keys).queue

        def run(many: int) -> float:
            goal, began = store.counts()[Status.SUCCESS] + many, time.monotonic()
            store.submit([Submission(content=["/bin/echo", "hello"])] * many, "benchmark", ids)
            until(lambda: store.counts()[Status.SUCCESS] >= goal and redis.zcard(queue) <= BEHIND, WITHIN, 0.05)
            return many / (time.monotonic() - began)

        def spent_when_archived() -> float:
            until(lambda: not redis.exists(queue), WITHIN, 0.05)
            return processor_seconds([*pids_of(cluster), *archive.pids])

        run(BATCH)
        before, rate = spent_when_archived(), run(count)
        return rate, 1000 * (spent_when_archived() - before) / count


def measure_throughput(count: int, rounds: int, *, on_servers: bool) -> None:
    ratios = []
    for _ in range(rounds):
        without, plain_ms = run_commands(count, NewArchive({}))
        with new_archive(on_servers=on_servers) as archive:
            with_it, archived_ms = run_commands(count, archive)
        click.echo(
            f"commands a second: {without:,.0f} without the archive ({plain_ms:.2f} ms of CPU each), "
            f"{with_it:,.0f} with it ({archived_ms:.2f} ms)"
        )
        ratios.append(with_it / without)
    click.echo(f"the archive costs {1 - statistics.median(ratios):.1%} of the throughput (median; aim 15 %)")


@click.command(help=__doc__)
@click.option("--runs", type=click.IntRange(1000), default=100_000, show_default=True, help="Runs of 20 KB.")
@click.option("--commands", type=click.IntRange(1), default=10_000, show_default=True, help="In each round.")
@click.option("--rounds", type=click.IntRange(1), default=3, show_default=True, help="With and without, in turns.")
@click.option("--servers", "on_servers", is_flag=True, help="Use PostgreSQL and S3.")
@click.option("--only", type=click.Choice(["archiving", "throughput"]))
def main(*, runs: int, commands: int, rounds: int, on_servers: bool, only: str | None) -> None:
    if only != "throughput":
        with new_archive(on_servers=on_servers) as archive:
            measure_archiving(runs, archive)
    if only != "archiving":
        measure_throughput(commands, rounds, on_servers=on_servers)


if __name__ == "__main__":
    main()
