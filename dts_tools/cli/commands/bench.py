"""`dts bench`: measures how fast dts is on this machine."""

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click
from click.core import ParameterSource

from dts_tools.cli.errors import CommandError
from dts_tools.cli.options import json_option
from dts_tools.output.console import Cell, on_terminal, print_json, print_note, print_table, waiting

if TYPE_CHECKING:
    from dts_tools.bench.measurements import BenchmarkReport, Measurement
    from dts_tools.bench.plan import BenchmarkPlan

GROUPS = {
    "server": ("result", "commands", "functions", "cli", "idle"),
    "engine": ("drain", "stream", "bulk", "latency", "spawn", "python", "kill"),
}
SECTIONS = (*GROUPS["server"], *GROUPS["engine"])


@click.command(short_help="Measure how fast dts is on this machine.")
@click.argument("sections", nargs=-1, type=click.Choice([*GROUPS, *SECTIONS]), metavar="[GROUP|SECTION]...")
@click.option("--quick", is_flag=True, help="One round with few tasks: faster, but less exact.")
@click.option(
    "--rounds", type=click.IntRange(1, 100), metavar="R", help="How often to repeat everything.  [default: 3]"
)
@click.option("--tasks", type=click.IntRange(2, 1_000_000), metavar="N", help="How many tasks for each section.")
@click.option(
    "--profile",
    type=click.Choice(["embedded", "real"]),
    default="embedded",
    show_default=True,
    help="The engine's servers. embedded: those that pip can install, else this machine's. real: this machine's.",
)
@click.option("--stage", metavar="N", help="Which stage's engine is measured.  [default: the newest]")
@click.option("--report", type=click.Path(dir_okay=False, writable=True, path_type=Path), help="Write an HTML page.")
@json_option
def bench(
    sections: tuple[str, ...],
    quick: bool,
    rounds: int | None,
    tasks: int | None,
    profile: str,
    stage: str | None,
    report: Path | None,
    as_json: bool,
) -> None:
    """Measure dts with servers of its own: all sections, or the groups and sections that you name.

    \b
    server: `dts server` with its defaults, through the API
      result     from submitting a command until the client has its result
      commands   commands a second, submitted in batches
      functions  Python functions a second, with and without `reuse`
      cli        how long `dts submit` takes
      idle       the processor time that it uses without tasks

    \b
    engine: a stage without archive and disk
      drain      an agent runs no-op tasks that wait in its queue
      stream     no-op tasks submitted while the agent works
      bulk       how fast tasks are submitted
      latency    from submitting a task until its result is stored, at 50 a second
      spawn      tasks that are programs: /bin/true as a list, and by bash -c
      python     empty Python scripts, and calls of a Python function
      kill       from cancelling a task until its whole process tree has ended

    With --stage or --profile, the default is the engine alone. The server's data is in TMPDIR; choose a folder on the
    disk that you want to measure.

    Each result is compared with its floor, measured in the same run: an empty Python, the store's scripts called in a
    loop, plain posix_spawn, plain SIGKILL. It is the median of all rounds, shown with the lowest and the highest.
    A warning appears if other programs, or other virtual machines on its host, kept the machine busy.

    \b
    Examples:
      dts bench server --quick                   half a minute
      dts bench --report bench.html              all of it, and a page with charts
      dts bench drain spawn --json | jq '.figures[] | {id, dts: .dts.median, ratio}'

    Exit codes: 0 measured · 1 dts failed during the measurement · 2 there is no such stage · 5 no server on this
    machine · 130 Ctrl-C.
    """
    from dts_tools.bench.plan import BenchmarkPlan
    from dts_tools.bench.system import Target
    from dts_tools.cli.commands.demo import default_settings
    from dts_tools.cli.views.cluster import signals_as_interrupt, translating_errors
    from dts_tools.lab.stages import load_stages
    from dts_tools.lab.stages import stage as stage_of

    with translating_errors(), signals_as_interrupt(), default_settings():
        place = Target(stage_of(stage or list(load_stages())[-1]), profile)
        names = _chosen(sections or _default_groups())
        sheet = _measure(BenchmarkPlan(names, place, rounds or (1 if quick else 3), quick, tasks))
    if report:
        _write(report, sheet)
    print_json(sheet.record()) if as_json else _show(sheet)


def _default_groups() -> list[str]:
    source = click.get_current_context().get_parameter_source
    for_engine = any(source(option) is ParameterSource.COMMANDLINE for option in ("stage", "profile"))
    return ["engine"] if for_engine else list(GROUPS)


def _chosen(words: Sequence[str]) -> list[str]:
    named = {name for word in words for name in GROUPS.get(word, [word])}
    return [name for name in SECTIONS if name in named]


def _measure(plan: BenchmarkPlan) -> BenchmarkReport:
    from dts_tools.bench.plan import run_plan
    from dts_tools.lab.until import WaitTimeout

    try:
        with waiting("starting ...") as show:
            return run_plan(plan, _progress(plan.rounds, show))
    except (WaitTimeout, RuntimeError) as error:
        raise CommandError(f"dts failed during the measurement: {error}") from error


def _progress(rounds: int, show: Callable[..., None]) -> Callable[[str, int, int, int], None]:
    def update(section: str, number: int, done: int, of: int) -> None:
        show(Cell(section, "bold"), f"round {number} of {rounds}:", f"{done:,} of {of:,}")

    return update


def _show(sheet: BenchmarkReport) -> None:
    from dts_tools.bench.measurements import IN_MEMORY, QUIET

    columns = ("figure", "dts", "range", "floor", "of floor", "others", "what")
    for title, figures in sheet.groups.items():
        if on_terminal():
            click.echo()
            print_note(Cell(title, "bold"))
        print_table(columns, map(_row, figures), elastic=("what",), optional=["range", "of floor", "floor", "others"])
    if sheet.in_memory:
        print_note(Cell(IN_MEMORY, "yellow"))
    if sheet.noisy:
        warning = f"The machine was busy: other programs used more than {QUIET:g} cores during"
        print_note(Cell(warning, "yellow"), ", ".join(sheet.noisy))


def _row(figure: Measurement) -> tuple[str, ...]:
    from dts_tools.bench.html_report import format_ratio
    from dts_tools.bench.measurements import number

    return (
        figure.id,
        f"{number(figure.dts.median)} {figure.unit}",
        f"{number(figure.dts.low)}–{number(figure.dts.high)}",
        number(figure.floor.median),
        format_ratio(figure),
        f"{figure.others:.2f} cores",
        figure.title,
    )


def _write(path: Path, sheet: BenchmarkReport) -> None:
    from dts_tools.bench.html_report import render_html

    path.write_text(render_html(sheet), encoding="utf-8")
    print_note(f"The report is in {path}.")
