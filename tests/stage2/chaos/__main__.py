"""Kills, freezes and stops leaders and agents of a real system under load, then checks all records.

python -m tests.stage2.chaos --blows 100
python -m tests.stage2.chaos --stage 3 --blows 70
"""

import random
import secrets
import statistics
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from dataclasses import replace
from itertools import cycle, islice
from pathlib import Path

import click

from common.redis_client.connect import connect
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.stages import RoleCounts, StageSpec, stage
from dts_tools.lab.until import WaitTimeout
from dts_tools.output.console import print_table
from tests.stage1.chaos.load import Load
from tests.stage1.chaos.verdict import Verdict, check_run
from tests.stage2.chaos.faults import AGENT_CUT_OFF, BEHIND_A_CABLE, BLOWS, ON_THE_BUS, ChaosTarget, FaultResult
from tests.support.journal import Journal
from tests.support.queue_client import QueueClient

MAX_LOST = 1000
AIMS = {
    "leader killed": 1.0,
    "leader frozen": 1.0,
    "agent killed": 3.0,
    "agent frozen": 3.0,
    AGENT_CUT_OFF: 3.0,
    "manager killed": 1.0,
}
"""The allowed time in seconds, in addition to T."""
WHOLE = {"leader stopped": 1.0, "broker killed": 10.0}
"""The allowed time in seconds: in total, and after the broker has returned."""
ALL = {**BLOWS, **BEHIND_A_CABLE, **ON_THE_BUS}


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.option(
    "--blows", type=click.IntRange(1), default=10, show_default=True, help="Number of faults, each kind in turn."
)
@click.option("--only", type=click.Choice(list(ALL)), multiple=True, help="Only this kind (repeatable).")
@click.option("--lease", type=click.FloatRange(1, 60), default=2, show_default=True, help="Seconds of a lease.")
@click.option(
    "--rate", type=click.FloatRange(1), default=20, show_default=True, help="Additional short tasks per second."
)
@click.option("--agents", type=click.IntRange(2), default=3, show_default=True)
@click.option("--profile", type=click.Choice(["embedded", "real"]), default="real", show_default=True)
@click.option("--stage", "number", type=click.Choice(["2", "3"]), default="2", show_default=True)
@click.option("--seed", type=int, help="Repeats the same moments.  [default: random]")
def chaos(
    *,
    blows: int,
    only: Sequence[str],
    lease: float,
    rate: float,
    agents: int,
    profile: str,
    number: str,
    seed: int | None,
) -> None:
    """Inject faults into a real system under load, again and again, then check every task.

    It fails if a task is lost or runs twice at once, if a process of a task outlives the lease of its agent, or if
    hash, history and the tasks' journal disagree. Times that exceed their limits are reported.

    \b
      python -m tests.stage2.chaos --blows 100
      python -m tests.stage2.chaos --blows 20 --only 'agent frozen' --profile embedded

    Exit codes: 0 no violation · 1 violations, each of which is printed.
    """
    seed = secrets.randbelow(1_000_000) if seed is None else seed
    click.echo(f"seed {seed}", err=True)
    bus = list(ON_THE_BUS)[: 2 if profile == "real" else 1]
    beside = list(BEHIND_A_CABLE) if number == "2" else bus
    kinds = list(islice(cycle(only or [*BLOWS, *beside]), blows))
    place = stage(number), profile, RoleCounts(agents=agents)
    seen, verdict = _run_faults(kinds, place, random.Random(seed), lease=lease, rate=rate)
    print_table(("blow", "times", "first after", "all after", "processes dead after", "aim"), _rows(seen, lease))
    click.echo(
        f"{verdict.tasks:,} tasks, {verdict.starts:,} starts: "
        f"{verdict.lost} lost, {verdict.overlaps} overlapping runs, {len(verdict.wrong)} violations"
    )
    for sentence in verdict.wrong:
        click.echo(f"  {sentence}")
    click.echo(f"Each: median, worst. T is {lease:g} s.")
    sys.exit(1 if verdict.wrong else 0)


def _run_faults(
    kinds: Sequence[str], place: tuple[StageSpec, str, RoleCounts], rng: random.Random, *, lease: float, rate: float
) -> tuple[list[FaultResult], Verdict]:
    times = {"DTS_LEASE": str(lease), "DTS_SESSION": str(lease), "DTS_GRACE": "0.3"}
    settings = {**times, "DTS_SLOTS": "6", "DTS_MAX_LOST": str(MAX_LOST)}
    all_seen: list[FaultResult] = []
    ids: list[str] = []
    wrong: list[str] = []
    with ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="dts-chaos-")))
        spec, profile, sizes = place
        cluster = cleanup.enter_context(Cluster.owned(folder / "home", spec, profile, sizes=sizes, env=settings))
        redis = cleanup.enter_context(closing(connect(cluster.redis_url)))
        queue_client, journal = QueueClient(redis), Journal(folder)
        scene, load = ChaosTarget(cluster, queue_client, journal, rng), Load(queue_client, journal, rate, rng)
        load.start()
        try:
            for number, kind in enumerate(kinds, 1):
                click.echo(f"{number} of {len(kinds)}: {kind}; {len(wrong)} violations so far", err=True)
                seen = ALL[kind](scene, kind)
                all_seen.append(seen)
                ids += seen.task_ids
                wrong += seen.wrong
        except WaitTimeout as error:
            wrong.append(f"{kind}: {error}\n{_log_tail(cluster)}")
        finally:
            ids += load.stop()
        home, gate = folder / "home", spec.number != 3
        verdict = check_run(queue_client, journal, ids, home=home, max_lost=MAX_LOST, consumer="leader", gate=gate)
    return all_seen, replace(verdict, wrong=[*wrong, *verdict.wrong])


def _log_tail(cluster: Cluster) -> str:
    logs = [
        cluster.log(member.name) for member in cluster.members() if member.role in ("agent", "scheduler", "manager")
    ]
    return "\n".join(f"{log.stem}: {line}" for log in logs for line in log.read_text().splitlines()[-8:])


def _rows(seen: Sequence[FaultResult], lease: float) -> Iterator[tuple[str, ...]]:
    for kind in ALL:
        these = [one for one in seen if one.kind == kind]
        if these:
            dead = _measurements([one.dead_after for one in these]) if kind.startswith("agent") else ""
            aim = lease + AIMS[kind] if kind in AIMS else WHOLE[kind]
            first, last = _measurements([one.after for one in these]), _measurements([one.all_after for one in these])
            yield kind, str(len(these)), first, last, dead, f"{aim:g} s"


def _measurements(values: Sequence[float]) -> str:
    return f"{statistics.median(values):.2f}, {max(values):.2f} s"


if __name__ == "__main__":
    chaos(prog_name="python -m tests.stage2.chaos")
