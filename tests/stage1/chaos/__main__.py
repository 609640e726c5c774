"""Kills and freezes the agent of a real stage 1 again and again under load, then checks all records.

python -m tests.stage1.chaos --kills 100 --freezes 100
"""

import random
import secrets
import statistics
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path

import click

from common.redis_client.connect import connect
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.stages import stage
from dts_tools.lab.until import WaitTimeout
from dts_tools.output.console import print_table
from tests.stage1.chaos.faults import AGENT, BLOWS, ChaosTarget, FaultResult, inject_fault
from tests.stage1.chaos.load import Load
from tests.stage1.chaos.verdict import Verdict, check_run, late
from tests.support.journal import Journal
from tests.support.queue_client import QueueClient

MAX_LOST = 1000
SLOTS = 6


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--kills", type=click.IntRange(0), default=10, show_default=True, help="Number of kills.")
@click.option("--freezes", type=click.IntRange(0), default=10, show_default=True, help="Number of freezes.")
@click.option("--lease", type=click.FloatRange(0.5, 60), default=1.5, show_default=True, help="Seconds of a lease.")
@click.option(
    "--slack",
    type=click.FloatRange(0),
    default=1,
    show_default=True,
    help="Seconds after the lease until tasks run again.",
)
@click.option(
    "--rate", type=click.FloatRange(1), default=20, show_default=True, help="Additional short tasks per second."
)
@click.option("--profile", type=click.Choice(["embedded", "real"]), default="real", show_default=True)
@click.option("--seed", type=int, help="Repeats the same faults in the same order.  [default: random]")
def chaos(*, kills: int, freezes: int, lease: float, slack: float, rate: float, profile: str, seed: int | None) -> None:
    """Kill and freeze the agent of a real stage 1 under load, then check every task.

    A kill is a SIGKILL to the agent, whose fence restarts it, or to the fence; then both are restarted. A freeze is a
    SIGSTOP to the agent that lasts longer than its lease. Each fault happens while tasks run that leave daemons without
    session or environment behind.

    It fails if a task is lost or runs twice at once; if a process of a task outlives the lease of its agent; if tasks
    do not run again T + 1 s after the agent's restart; if hash, history and the tasks' journal disagree; or if a
    process is left at the end. A fault takes about 3 s with the default lease.

    \b
      python -m tests.stage1.chaos --kills 100 --freezes 100
      python -m tests.stage1.chaos --kills 5 --freezes 0 --seed 7

    Exit codes: 0 no violation · 1 violations, each of which is printed.
    """
    seed = secrets.randbelow(1_000_000) if seed is None else seed
    click.echo(f"seed {seed}", err=True)
    rng = random.Random(seed)
    kinds = [rng.choice(["agent killed", "fence killed"]) for _ in range(kills)] + ["agent frozen"] * freezes
    rng.shuffle(kinds)
    limit = lease + slack
    seen, verdict = _run_faults(kinds, profile, rng, lease=lease, rate=rate, limit=limit)
    _show(seen, verdict)
    click.echo(f"Each: median, worst. T is {lease:g} s; what ran must run again within {limit:g} s.")
    sys.exit(1 if verdict.wrong else 0)


def _run_faults(
    kinds: Sequence[str], profile: str, rng: random.Random, *, lease: float, rate: float, limit: float
) -> tuple[list[FaultResult], Verdict]:
    settings = {"DTS_LEASE": str(lease), "DTS_SLOTS": str(SLOTS), "DTS_MAX_LOST": str(MAX_LOST), "DTS_GRACE": "0.3"}
    all_seen: list[FaultResult] = []
    ids: list[str] = []
    wrong: list[str] = []
    with ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="dts-chaos-")))
        cluster = cleanup.enter_context(Cluster.owned(folder / "home", stage("1"), profile, env=settings))
        redis = cleanup.enter_context(closing(connect(cluster.redis_url)))
        queue_client, journal = QueueClient(redis), Journal(folder)
        scene, load = ChaosTarget(cluster, queue_client, journal, rng), Load(queue_client, journal, rate, rng)
        load.start()
        try:
            for number, kind in enumerate(kinds, 1):
                _print_progress(number, len(kinds), kind, wrong)
                seen, held, broken = inject_fault(scene, kind)
                all_seen.append(seen)
                ids += held
                wrong += [*broken, *late(seen, limit)]
        except WaitTimeout as error:
            wrong.append(f"{kind}: {error}; the agent said last:\n{_log_tail(cluster)}")
        finally:
            ids += load.stop()
        verdict = check_run(queue_client, journal, ids, home=folder / "home", max_lost=MAX_LOST)
    return all_seen, replace(verdict, wrong=[*wrong, *verdict.wrong])


def _print_progress(number: int, of: int, kind: str, wrong: Sequence[str]) -> None:
    """Print progress: one changing line on a terminal, and one line per tenth in a pipe."""
    line = f"{number} of {of}: {kind}; {len(wrong)} violations so far"
    if sys.stderr.isatty():
        click.echo(f"\r\033[K{line}", nl=number == of, err=True)
    elif number % max(1, of // 10) == 0:
        click.echo(line, err=True)


def _log_tail(cluster: Cluster) -> str:
    return "\n".join(cluster.log(AGENT).read_text(errors="replace").splitlines()[-20:])


def _show(seen: Sequence[FaultResult], verdict: Verdict) -> None:
    columns = ("blow", "times", "processes dead after", "lease left then", "back after", "ran again after that")
    print_table(columns, _rows(seen))
    click.echo(
        f"{verdict.tasks:,} tasks, {verdict.starts:,} starts: "
        f"{verdict.lost} lost, {verdict.overlaps} overlapping runs, {len(verdict.wrong)} violations"
    )
    for sentence in verdict.wrong:
        click.echo(f"  {sentence}")


def _rows(seen: Sequence[FaultResult]) -> Iterator[tuple[str, ...]]:
    for kind in BLOWS:
        these = [one for one in seen if one.kind == kind]
        if these:
            yield (
                kind,
                str(len(these)),
                _measurements([one.dead_after for one in these], max),
                _measurements([one.lease_left for one in these], min),
                _measurements([one.back_after for one in these], max),
                _measurements([one.again_after for one in these], max),
            )


def _measurements(values: Sequence[float], worst: Callable[[Sequence[float]], float]) -> str:
    return f"{statistics.median(values):.3f}, {worst(values):.3f} s"


if __name__ == "__main__":
    chaos(prog_name="python -m tests.stage1.chaos")
