"""The command `dts simulate`."""

import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

import click
from click.core import ParameterSource

from dts_simulation.guards.catalogue import GUARDS
from dts_tools.cli.errors import CommandError
from dts_tools.cli.options import json_option
from dts_tools.demo.engine.texts import LANGUAGES, language_of
from dts_tools.demo.engine.texts import load as load_texts
from dts_tools.output.console import Cell, print_json, print_line, print_note, waiting
from dts_tools.output.exit_codes import ExitCode

if TYPE_CHECKING:
    from dts_simulation.worker_pool import Outcome, SimulationRequest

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
@click.option("--clocks", is_flag=True, help="Simulate a schedule while the clock jumps ahead and is corrected.")
@click.option("--seed", type=click.IntRange(0), help="Simulate only this seed.")
@click.option("--trace", is_flag=True, help="With --seed: show the messages between the processes.")
@click.option("--task", "tasks", multiple=True, metavar="ID", help="With --trace: only messages about this task.")
@click.option("--without", type=click.Choice(list(GUARDS)), metavar="GUARD", help="Draw what breaks without a guard.")
@click.option("--guards", is_flag=True, help="List the guards for --without.")
@click.option("--lang", type=click.Choice(LANGUAGES), help="The language of these two.  [default: from $LANG]")
@json_option
def simulate(  # noqa: PLR0913, PLR0917 - a command has as many options as it has
    seeds: int,
    first: int,
    minutes: float | None,
    stage: int,
    load: int,
    years: bool,
    clocks: bool,
    seed: int | None,
    trace: bool,
    tasks: tuple[str, ...],
    as_json: bool,
    without: str | None = None,
    guards: bool = False,
    lang: str | None = None,
) -> None:
    """Simulate whole clusters in memory with a virtual clock, and check each of them.

    Agents, schedulers, task-managers, the API and the store's scripts are the real ones. A seed determines which
    messages are lost, late or repeated, which processes and servers are killed, frozen or disconnected and when, and
    what clients submit and cancel. Then the histories of all tasks are checked as by `dts doctor --history`. The same
    seed always gives the same run.

    For each violation it prints the seed, the evidence, and the shortest run found with the same violation.

    --without removes a guard, one of the safety checks of dts, from a temporary copy of the code. It finds a run that
    breaks a promise, shrinks it, and draws its messages. Then it draws the same run with the guard.

    \b
    Examples:
      dts simulate --without lease               why an agent without a lease kills its commands
      dts simulate                               1,000 clusters
      dts simulate --minutes 10 --seeds 1000000  as many as possible in ten minutes
      dts simulate --stage 2 --seeds 200         another stage
      dts simulate --stage 5 --load 60           joined agents, `wait` tasks and long outages
      dts simulate --load 60 --seeds 20000       small clusters, twice as many a minute
      dts simulate --years --seeds 10            ten schedules, each over some years
      dts simulate --clocks --seeds 10           a clock that is wrong for a while
      dts simulate --seed 7 --trace | less -S    one cluster, message by message

    Exit codes: 0 no violation · 1 a violation · 2 wrong usage · 5 a library is missing · 130 Ctrl-C.
    With --without: 0 a promise broke only without the guard · 1 no such run was found.
    """
    from dts_simulation.guards.experiment import Search
    from dts_simulation.guards.view import list_guards, show_without

    texts = load_texts("dts_simulation.guards", lang or language_of())
    if guards:
        _allow_only("guards", "lang", "as_json")
        list_guards(texts, as_json=as_json)
        return
    if without:
        _allow_only("without", "lang", "as_json", "seeds", "first", "seed", "minutes")
    elif lang:
        raise click.UsageError(f"--lang needs --without or --guards, for example: dts simulate --guards --lang {lang}")
    if (trace or tasks) and seed is None:
        raise click.UsageError("--trace and --task need --seed, for example: dts simulate --seed 7 --trace")
    if clocks and (years or trace or stage == 1):
        raise click.UsageError("--clocks can't be combined with --years, --trace or --stage 1")
    _require_libraries()
    from dts_simulation.plan import ClusterSize
    from dts_simulation.worker_pool import SimulationRequest

    first, seeds = (first, seeds) if seed is None else (seed, 1)
    if without:
        search = Search(GUARDS[without], range(first, first + seeds), 60 * (minutes or float("inf")))
        raise SystemExit(show_without(without, search, texts, as_json=as_json))
    if trace and seed is not None:
        raise SystemExit(_trace(seed, stage, load, tasks))
    order = SimulationRequest(first, seeds, stage, ClusterSize(tasks=load), years=years, clocks=clocks)
    raise SystemExit(_run_seeds(order, minutes, as_json=as_json))


def _require_libraries() -> None:
    try:
        import greenlet  # noqa: F401
        import lupa  # noqa: F401
    except ImportError:
        raise MissingLibrary(MISSING) from None


def _allow_only(mode: str, *others: str) -> None:
    """Refuse the options that would have no effect with the option `mode`."""
    context = click.get_current_context()
    for option in context.command.params:
        given = context.get_parameter_source(option.name or "") is ParameterSource.COMMANDLINE
        if given and option.name not in (mode, *others):
            raise click.UsageError(f"--{mode} can't be combined with {option.opts[0]}; leave one of them out")


def _run_seeds(order: SimulationRequest, minutes: float | None, *, as_json: bool) -> ExitCode:
    from dts_simulation.worker_pool import WorkerFailed, run_seeds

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
        print_json(_summary(found, seconds) | {"violations": [result for result in found if result["violations"]]})
    else:
        _show(found, seconds, order)
    return ExitCode.FAILED if bad else ExitCode.OK


def _summary(found: Sequence[Outcome], seconds: float) -> dict[str, object]:
    return {
        "seeds": len(found),
        "seconds": round(seconds, 2),
        **{name: sum(result[name] for result in found) for name in ("tasks", "attempts", "faults")},
        "simulatedSeconds": round(sum(result["seconds"] for result in found)),
    }


def _show(found: Sequence[Outcome], seconds: float, order: SimulationRequest) -> None:
    bad = [result for result in found if result["violations"]]
    for result in bad:
        _show_violation(result, order)
    total = _summary(found, seconds)
    figures = f"{total['tasks']:,} tasks, {total['attempts']:,} attempts, {total['faults']:,} faults"
    print_line(
        f"{len(found):,} clusters in {seconds:.1f} s: {figures}, {total['simulatedSeconds']:,} simulated seconds"
    )
    if bad:
        print_note(Cell(f"{len(bad)} clusters have violations.", "bold red"))
    else:
        print_note(Cell("No violation.", "green"))


def _show_violation(one: Outcome, order: SimulationRequest) -> None:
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
    if order.clocks:
        print_line(f"  To repeat it: dts simulate {again} --clocks")
    else:
        print_line(f"  To see its messages: dts simulate {again} --trace")
    print_line("")


def _trace(seed: int, stage: int, load: int, tasks: Sequence[str]) -> int:
    import subprocess

    from dts_simulation.worker_pool import arguments, environment

    known = arguments(trace=seed, stage=stage, load=load, tasks=list(tasks))
    return subprocess.run(known, env=environment(), check=False).returncode
