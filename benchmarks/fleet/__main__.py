"""Measures dts with a fleet of agents that work. Most are simulated, and all have four slots.

\b
python -m benchmarks.fleet idle rollout chatty
python -m benchmarks.fleet overload restart --https --ignore-output-every
python -m benchmarks.fleet rollout --agents 200 --against HEAD
python -m benchmarks.fleet rollout chatty leader --direct --agents 150

\b
idle      no tasks
rollout   a task of one second on each agent, all at once
chatty    two tasks on each agent print a line a second; how soon does a new task start?
overload  measures the capacity, and offers three times as much; takes about 10 minutes
restart   stops and starts the server under the load of `chatty`
leader    kills the leading scheduler under that load, and starts a rollout; needs --direct

The scenarios run in the given order on one fleet. The exit code is 1 if a promise was broken: a lease was lost, a task
was lost or repeated, output is missing, or the server did not cope with the overload. Run it as root to see the memory.

Run nothing beside it. If its own lag reaches seconds, the simulated agents miss their time limits by themselves. With
--https that happens sooner, because one thread makes the handshakes of all agents.
"""

import asyncio.sslproto
import gc
import resource
import shutil
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import click

from benchmarks.fleet.direct.fleet import DirectFleet
from benchmarks.fleet.fleet import Fleet, Plan, Stalled
from benchmarks.fleet.joined import JoinedFleet
from benchmarks.fleet.meter import show
from benchmarks.fleet.scenarios import SCENARIOS
from common.features.workflows.step_spec import MAX_TASKS
from tests.upgrade.releases import unpack

COMPILED = {"PYTHONDONTWRITEBYTECODE": ""}
"""An installed dts has compiled modules."""


@click.command(help=__doc__)
@click.argument("scenarios", metavar="SCENARIO...", nargs=-1, required=True, type=click.Choice(list(SCENARIOS)))
@click.option("--agents", type=click.IntRange(3), default=1000, show_default=True, help="Two of them are real.")
@click.option("--direct", is_flag=True, help="Use direct agents on ZooKeeper and Kafka, not `dts server`.")
@click.option("--servers", type=click.IntRange(1, 5), default=1, help="Spread the agents over a cluster.")
@click.option("--https", is_flag=True)
@click.option("--ignore-output-every", "unpaced", is_flag=True, help="Simulated agents send all output at once.")
@click.option("--seconds", type=click.FloatRange(1), help="The length of each load.  [default: 30; overload: 120]")
@click.option("--against", metavar="COMMIT", help="Measure this commit or release first. It may break promises.")
@click.option("--logs", type=click.Path(file_okay=False, path_type=Path), help="Copy the logs to this folder.")
def main(
    scenarios: Sequence[str],
    agents: int,
    servers: int,
    seconds: float | None,
    against: str | None,
    logs: Path | None,
    *,
    direct: bool,
    https: bool,
    unpaced: bool,
) -> None:
    needs_server = servers > 1 or https or unpaced or against or {"overload", "restart"} & set(scenarios)
    if direct and (needs_server or agents > MAX_TASKS):
        raise click.UsageError(
            f"--direct takes only idle, rollout, chatty, leader, --seconds, --logs, and --agents up to {MAX_TASKS}."
        )
    if "leader" in scenarios and not direct:
        raise click.UsageError("The scenario leader needs --direct.")
    _prepare_process()
    plan = Plan(agents, direct=direct, servers=servers, https=https, unpaced=unpaced, server_env=COMPILED)
    with tempfile.TemporaryDirectory() as folder:
        if against:
            env = COMPILED | {"PYTHONPATH": str(unpack(against, Path(folder, "against")))}
            _measure(against, replace(plan, server_env=env, agent_env=env), scenarios, seconds, logs)
        if not _measure("today", plan, scenarios, seconds, logs):
            sys.exit(1)


def _prepare_process() -> None:
    """Make thousands of connections possible and cheap."""
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    # Otherwise each TLS connection has a buffer of 256 KiB.
    asyncio.sslproto.SSLProtocol.max_size = 16_384
    gc.freeze()
    gc.set_threshold(50_000)


def _measure(version: str, plan: Plan, scenarios: Sequence[str], seconds: float | None, logs: Path | None) -> bool:
    """Return whether all promises were kept."""
    broken = []
    with tempfile.TemporaryDirectory(prefix="dts-fleet-") as home, ExitStack() as cleanup:
        if logs:
            cleanup.callback(_copy_logs, Path(home), logs / version)
        try:
            click.echo(f"{version}: {plan.agents} agents join")
            kind = DirectFleet if plan.direct else JoinedFleet
            fleet = kind(plan, Path(home), cleanup)
            for name in scenarios:
                click.echo(f"{version}: {name}")
                broken.extend(f"{name}: {promise}" for promise in _play(fleet, name, seconds))
        except Stalled as error:
            broken.append(str(error))
    for promise in broken:
        click.echo(f"{version}: BROKEN: {promise}")
    if not broken:
        click.echo(f"{version}: all promises were kept")
    return not broken


def _play(fleet: Fleet, name: str, seconds: float | None) -> Iterator[str]:
    lost_before = fleet.lost_leases()
    scenario = SCENARIOS[name]
    yield from scenario(fleet, seconds) if seconds else scenario(fleet)
    lost = fleet.lost_leases() - lost_before
    show("lost leases", str(lost))
    if lost:
        yield f"{lost} leases were lost"
    show("tasks checked", str(len(fleet.accepted)))
    yield from fleet.check_tasks()


def _copy_logs(home: Path, folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for log in home.glob("*/log*"):
        shutil.copy(log, folder / f"{log.parent.name}.{log.name}")


if __name__ == "__main__":
    main()
