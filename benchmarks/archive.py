"""Measures the archive: Redis' memory for each archived run, the rate of archiving, and what it costs commands.

\b
python -m benchmarks.archive                      SQLite and a folder
python -m benchmarks.archive --servers            PostgreSQL and S3, on this machine
python -m benchmarks.archive --only throughput
"""

import random
import statistics
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path

import click
from redis import Redis

from common.clock import SystemClock
from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.ids import IdGenerator
from common.domain.result import Result
from common.domain.status import Status
from common.domain.task import Submission
from common.store.leases import Leases
from common.store.tasks import TaskStore
from common.transports.redis.client import connect
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.cluster.infra import servers
from dts_tools.lab.profile import Profile
from dts_tools.lab.stages import stage
from dts_tools.lab.until import until
from stage5_ops.archive.keys import ArchiveKeys
from tests.stage5.roles import roles

OUTPUT = 20_000
PORTION = 10_000
"""So many runs wait at once, which keeps Redis below 1 GB."""
BATCH = 200
WITHIN = 600.0
BEHIND = 1000
"""The archiver looks at its queue once a second. Waiting for that last look would count idle time as its cost."""
WORDS = ("copied", "checked", "skipped", "uploaded", "retrying", "connected to", "compressed", "verified")


def log_text(rng: random.Random) -> str:
    """Return OUTPUT bytes that compress like a real log, to about a quarter."""
    lines = (
        f"2027-01-01T02:{line // 60:02}:{line % 60:02}.{rng.randrange(1000):03}Z INFO {rng.choice(WORDS)} "
        f"/srv/data/part-{rng.randrange(10**6):06}.csv ({rng.randrange(10**7)} bytes)\n"
        for line in range(OUTPUT // 60)
    )
    return "".join(lines)[:OUTPUT]


@contextmanager
def new_archive(*, on_servers: bool) -> Iterator[dict[str, str]]:
    """Yield the settings of an empty archive."""
    if on_servers:
        with Cluster.temporary(servers(("postgres", "s3")), Profile.REAL) as cluster:
            yield {name: value for name, value in cluster.environment.items() if name.startswith("DTS_ARCHIVE")}
    else:
        with tempfile.TemporaryDirectory(prefix="dts-archive-") as folder:
            yield {"DTS_ARCHIVE_URL": f"sqlite:///{folder}/archive.db", "DTS_ARCHIVE_FILES": f"{folder}/files"}


def end_runs(store: TaskStore, count: int, texts: list[str]) -> None:
    """Store runs as an agent would, but without running them."""
    Leases(store.redis, store.keys).take("agent-1", "boot-1", WITHIN, {"slots": BATCH})
    ids = IdGenerator(SystemClock())
    for first in range(0, count, BATCH):
        task = Submission(content="/usr/local/bin/backup --all", name="backup")
        store.submit([task] * min(BATCH, count - first), "benchmark", ids)
        ends = []
        for granted, text in zip(store.claim("agent-1", "boot-1", BATCH) or (), texts, strict=False):
            # An agent's result has the first KiB and the last three of such output.
            result = Result(Status.SUCCESS, exit_code=0, output=text[:1024] + text[-3072:], output_bytes=OUTPUT)
            ends.append(FinishedAttempt(granted, result, LogChunk(granted, 0, text)))
        store.report(ends, "agent-1")


def used(redis: Redis) -> int:
    return int(redis.info("memory")["used_memory"])


def measure_archiving(runs: int, archive: Mapping[str, str]) -> None:
    """Let one task-manager archive runs that have ended while it was stopped, so that nothing else takes its time."""
    texts = [log_text(random.Random(seed)) for seed in range(BATCH)]
    with ExitStack() as stack:
        cluster = stack.enter_context(Cluster.temporary(servers(("redis",)), Profile.REAL))
        redis = stack.enter_context(connect(cluster.redis_url))
        redis.config_set("appendonly", "no")
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        settings = {**archive, "DTS_REDIS_URL": cluster.redis_url, "DTS_RPC_SECRET": "known to this run alone"}
        system, store = stack.enter_context(roles(folder, settings)), TaskStore(redis)
        keys, timed, seconds, before = ArchiveKeys(store.keys), 0, 0.0, used(redis)
        system.start("manager-1")
        until(lambda: redis.exists(keys.id), WITHIN)
        for first in range(0, runs, PORTION):
            system.stop("manager-1")
            end_runs(store, min(PORTION, runs - first), texts)
            system.start("manager-1")
            waiting, began = redis.zcard(keys.queue), time.monotonic()
            until(lambda: not redis.exists(keys.queue), WITHIN, every=0.05, what="the end of archiving")
            timed, seconds = timed + waiting, seconds + time.monotonic() - began
        until(lambda: not redis.exists(keys.output), WITHIN, every=0.5, what="all output to leave Redis")
        if redis.zcard(store.keys.all) != runs or redis.exists(keys.failed):
            raise click.ClickException(f"not all runs are archived and still in Redis:\n{system.log('manager-1')}")
        click.echo(f"Redis holds {(used(redis) - before) / runs:,.0f} bytes for each of {runs:,} runs (aim 4,000)")
        click.echo(f"archived {timed / seconds:,.0f} runs a second (aim 1,000)")


def commands_a_second(count: int, archive: Mapping[str, str]) -> float:
    """Run commands on stage 5. The time ends when all have ended, and at most BEHIND wait for the archive."""
    settings = {**archive, "DTS_SLOTS": "8"}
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

        run(BATCH)
        return run(count)


def measure_throughput(count: int, rounds: int, *, on_servers: bool) -> None:
    ratios = []
    for _ in range(rounds):
        without = commands_a_second(count, {})
        with new_archive(on_servers=on_servers) as archive:
            with_it = commands_a_second(count, archive)
        click.echo(f"commands a second: {without:,.0f} without the archive, {with_it:,.0f} with it")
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
