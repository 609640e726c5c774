"""The command `dts simulate`."""

import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

import click

from dts_tools.cli.errors import CommandError
from dts_tools.cli.exit_codes import ExitCode
from dts_tools.cli.options import json_option

if TYPE_CHECKING:
    from simulation.worker_pool import Outcome, SimulationRequest

MISSING = "it needs greenlet and lupa; install them with: pip install 'dts-scheduler[simulate]'"


class MissingLibrary(CommandError):
    """A library is missing."""

    exit_code = ExitCode.UNREACHABLE


@click.command(short_help="Look for faults of dts in simulated clusters.")
@click.option("--seeds", type=click.IntRange(1), default=1000, show_default=True, help="How many clusters to simulate.")
@click.option("--first", type=click.IntRange(0), default=1, show_default=True, help="The first seed.")
@click.option("--minutes", type=click.FloatRange(0, min_open=True), help="Stop after so many minutes.")
@click.option("--stage", type=click.IntRange(1, 5), default=4, show_default=True, help="Which stage to simulate.")
@click.option(
    "--load", type=click.IntRange(1), default=200, show_default=True, help="How many tasks each cluster gets."
)
@click.option("--years", is_flag=True, help="Simulate a schedule over some years, instead of tasks over seconds.")
@click.option("--seed", type=click.IntRange(0), help="Simulate only this seed.")
@click.option("--trace", is_flag=True, help="With --seed: show the messages between the processes.")
@click.option("--task", "tasks", multiple=True, metavar="ID", help="With --trace: only messages about this task.")
@json_option
def simulate(  # noqa: PLR0913, PLR0917 - a command has as many options as it has
    seeds: int,
    first: int,
    minutes: float | None,
    stage: int,
    load: int,
    years: bool,
    seed: int | None,
    trace: bool,
    tasks: tuple[str, ...],
    as_json: bool,
) -> None:
    """Simulate whole clusters in memory with a virtual clock, and check each of them.

    Agents, schedulers, task-managers, the API and the store's scripts are the real ones. A seed determines which
    messages are lost, late or repeated, which processes and servers are killed, frozen or disconnected and when, and
    what clients submit and cancel. Then the histories of all tasks are checked as by `dts doctor --history`. The same
    seed always gives the same run.

    For each violation it prints the seed, the evidence, and the shortest run found with the same violation.

    \b
    Examples:
      dts simulate                               1,000 clusters
      dts simulate --minutes 10 --seeds 1000000  as many as possible in ten minutes
      dts simulate --stage 2 --seeds 200         another stage
      dts simulate --stage 5 --load 60           joined agents, `wait` tasks and long outages
      dts simulate --load 60 --seeds 20000       small clusters, twice as many a minute
      dts simulate --years --seeds 10            ten schedules, each over some years
      dts simulate --seed 7 --trace | less -S    one cluster, message by message

    Exit codes: 0 no violation · 1 a violation · 2 wrong usage · 5 a library is missing · 130 Ctrl-C.
    """
    if (trace or tasks) and seed is None:
        raise click.UsageError("--trace and --task need --seed, for example: dts simulate --seed 7 --trace")
    try:
        import greenlet  # noqa: F401
        import lupa  # noqa: F401
    except ImportError:
        raise MissingLibrary(MISSING) from None
    from simulation.plan import ClusterSize
    from simulation.worker_pool import SimulationRequest

    if trace and seed is not None:
        raise SystemExit(_trace(seed, stage, load, tasks))
    order = SimulationRequest(
        first if seed is None else seed, seeds if seed is None else 1, stage, ClusterSize(tasks=load), years=years
    )
    raise SystemExit(_run_seeds(order, minutes, as_json=as_json))


def _run_seeds(order: "SimulationRequest", minutes: float | None, *, as_json: bool) -> ExitCode:
    from dts_tools.cli.views.console import print_json, waiting
    from simulation.worker_pool import WorkerFailed, run_seeds

    begun, found = time.monotonic(), list["Outcome"]()
    until = begun + 60 * minutes if minutes else float("inf")
    bad = 0
    try:
        with waiting("starting …") as show:
            for outcome in run_seeds(order):
                found.append(outcome)
                bad += bool(outcome["violations"])
                rate = len(found) / (time.monotonic() - begun)
                show(f"{len(found):,} of {order.seeds:,} seeds, {rate:.0f} a second, {bad} with a violation")
                if time.monotonic() > until:
                    break
    except WorkerFailed as error:
        raise CommandError(f"a process of the simulation failed: {error}") from error
    seconds = time.monotonic() - begun
    found.sort(key=lambda one: int(one["seed"]))
    if as_json:
        print_json(_summary(found, seconds) | {"violations": [one for one in found if one["violations"]]})
    else:
        _show(found, seconds, order)
    return ExitCode.FAILED if bad else ExitCode.OK


def _summary(found: "Sequence[Outcome]", seconds: float) -> "dict[str, object]":
    return {
        "seeds": len(found),
        "seconds": round(seconds, 2),
        **{name: sum(one[name] for one in found) for name in ("tasks", "attempts", "faults")},
        "simulatedSeconds": round(sum(one["seconds"] for one in found)),
    }


def _show(found: "Sequence[Outcome]", seconds: float, order: "SimulationRequest") -> None:
    from dts_tools.cli.views.console import Cell, print_line, print_note

    bad = [one for one in found if one["violations"]]
    for one in bad:
        _show_violation(one, order)
    total = _summary(found, seconds)
    figures = f"{total['tasks']:,} tasks, {total['attempts']:,} attempts, {total['faults']:,} faults"
    print_line(
        f"{len(found):,} clusters in {seconds:.1f} s: {figures}, {total['simulatedSeconds']:,} simulated seconds"
    )
    if bad:
        print_note(Cell(f"{len(bad)} clusters have violations.", "bold red"))
    else:
        print_note(Cell("No violation.", "green"))


def _show_violation(one: "Outcome", order: "SimulationRequest") -> None:
    from dts_tools.cli.views.console import print_line

    least = one["least"]
    print_line(f"Seed {one['seed']}: {len(one['violations'])} violations")
    for violation in least["violations"][:5]:
        for line in violation.splitlines():
            print_line(f"  {line}")
    sizes = ", ".join(f"{count} {name}" for name, count in least["sizes"].items())
    print_line(
        f"  The shortest run found with this violation takes {least['seconds']:.1f} s, with {sizes} and these faults:"
    )
    for fault in least["faults"] or ["none"]:
        print_line(f"    {fault}")
    again = f"--stage {order.stage} --load {order.sizes.tasks} --seed {one['seed']}"
    print_line(f"  To see its messages: dts simulate {again} --trace")
    print_line("")


def _trace(seed: int, stage: int, load: int, tasks: Sequence[str]) -> int:
    import subprocess

    from simulation.worker_pool import arguments, environment

    known = arguments(trace=seed, stage=stage, load=load, tasks=list(tasks))
    return subprocess.run(known, env=environment(), check=False).returncode
