"""`dts diff`: compares two stages."""

from collections.abc import Mapping, Sequence
from itertools import groupby
from typing import TYPE_CHECKING

import click

from dts_tools.cli.commands.demo import LANGUAGES, complete_stage
from dts_tools.cli.options import json_option
from dts_tools.output.console import on_terminal, one_line, page_console, print_json

if TYPE_CHECKING:
    from rich.table import Table
    from rich.text import Text

    from dts_tools.demo.engine.texts import Texts
    from dts_tools.demo.engine.wiring import StageDiff
    from dts_tools.lab.stages import StageSpec

PHRASES = "dts_tools.demo.terminal.phrases"
NOTHING = "-"
"""Shown if a stage has no part for a role."""


@click.command(short_help="Show what a stage adds, and what it costs.")
@click.argument("before", shell_complete=complete_stage)
@click.argument("after", shell_complete=complete_stage)
@click.option("--lang", type=click.Choice(LANGUAGES), help="The language on a terminal.  [default: from $LANG]")
@click.option("--details", is_flag=True, help="List all changed parts and new files, as in a pipe.")
@json_option
def diff(before: str, after: str, lang: str | None, as_json: bool, *, details: bool = False) -> None:
    """Show on one screen what changes from stage BEFORE to stage AFTER: the processes, who does what, the faults that
    are now survived, the trade-off, and three files to read. Nothing has to run.

    With --details or --json, in a pipe, and for a stage of another package, it compares the source code instead: which
    part each stage uses for each role; the new files; and `diff -u` of the two `stageN_*/__main__.py`. In a pipe the
    rows are tab-separated, under headings that begin with #.

    \b
    Examples:
      dts diff 2 3
      dts diff 2 3 --details
      dts diff 1 2 | less
      dts diff 1 2 --json | jq -r '.wires[] | "\\(.place): \\(.before) -> \\(.after)"'

    Exit codes: 0 shown, even if nothing differs · 2 there is no such stage.
    """
    from dts_tools.cli.views.cluster import translating_errors
    from dts_tools.demo.engine.texts import language_of
    from dts_tools.demo.engine.wiring import diff_stages
    from dts_tools.lab.stages import BUILT_IN, load_stages, stage

    with translating_errors():
        old, new = stage(before), stage(after)
    built_in = {old.package, new.package} <= set(BUILT_IN.values())
    if built_in and on_terminal() and not (details or as_json):
        _draw_overview(old, new, lang or language_of())
        return
    found = diff_stages(old, new, list(load_stages().values()))
    if as_json:
        print_json(_document(old, new, found))
    elif on_terminal():
        _draw_details(old, new, found, lang or language_of())
    else:
        _print(old, new, found)


def _document(old: StageSpec, new: StageSpec, found: StageDiff) -> dict[str, object]:
    return {
        "before": {"stage": old.number, "title": old.title},
        "after": {"stage": new.number, "title": new.title},
        "wires": [
            {"place": wire.place, "before": list(wire.before), "after": list(wire.after)} for wire in found.wires
        ],
        "files": [{"path": file.path, "lines": file.lines, "about": file.about} for file in found.files],
        "diff": "".join(f"{line}\n" for line in found.diff),
    }


def _print(old: StageSpec, new: StageSpec, found: StageDiff) -> None:
    click.echo(f"# wires\tstage {old.number}\tstage {new.number}")
    for wire in found.wires:
        click.echo("\t".join((wire.place, *_sides(wire.before, wire.after))))
    click.echo("# files\tlines\tabout")
    for file in found.files:
        click.echo(one_line(file.path) + f"\t{file.lines}\t" + one_line(file.about))
    click.echo("# diff")
    for line in found.diff:
        click.echo(line)


def _title(old: StageSpec, new: StageSpec, language: str) -> str:
    from dts_tools.demo.engine.texts import load

    title = load(new.scenario().texts, language)("title") if new.scenario else new.title
    return load(PHRASES, language)("diff.title", before=old.number, after=new.number, title=title)


def _draw_overview(old: StageSpec, new: StageSpec, language: str) -> None:
    from dts_tools.learning_path.overview.screen import overview_lines

    page = page_console()
    page.print(_title(old, new, language), style="bold")
    for line in overview_lines(old, new, language, page.width):
        page.print(line)


def _draw_details(old: StageSpec, new: StageSpec, found: StageDiff, language: str) -> None:
    from rich.rule import Rule
    from rich.text import Text

    from dts_tools.demo.engine.purposes import translated_purposes
    from dts_tools.demo.engine.texts import load

    def heading(text: str) -> None:
        page.print()
        page.print(Rule(Text(text, style="bold"), align="left", style="cyan"))

    page, phrases = page_console(), load(PHRASES, language)
    page.print(_title(old, new, language), style="bold")
    heading(phrases("diff.wires"))
    page.print(_wiring_table(old, new, found, phrases))
    heading(phrases("diff.files", files=len(found.files), lines=sum(file.lines for file in found.files)))
    page.print(_files_table(found, phrases, translated_purposes(language)))
    heading(f"diff -u {old.package}/__main__.py {new.package}/__main__.py")
    for line in found.diff:
        page.print(Text(line, style=_style(line)), soft_wrap=True)


def _wiring_table(old: StageSpec, new: StageSpec, found: StageDiff, phrases: Texts) -> Table:
    grid = _grid(phrases("diff.place"), *(phrases("diff.stage", number=spec.number) for spec in (old, new)))
    for wire in found.wires:
        before, after = _sides(wire.before, wire.after)
        grid.add_row(wire.place, _cell(before, "red"), _cell(after, "green"))
    return grid


def _files_table(found: StageDiff, phrases: Texts, purposes: Mapping[str, str]) -> Table:
    from rich.text import Text

    from dts_tools.demo.engine.purposes import described_as

    grid = _grid(phrases("diff.file"), phrases("diff.lines"), phrases("diff.about"))
    for path, group in groupby(found.files, lambda file: described_as(file.path, purposes)):
        files = list(group)
        grid.add_row(path, str(sum(file.lines for file in files)), Text(purposes.get(path, files[0].about)))
    return grid


def _grid(*columns: str) -> Table:
    from rich.table import Table

    grid = Table(box=None, pad_edge=False, padding=(0, 2, 0, 0), header_style="dim")
    for place, column in enumerate(columns):
        grid.add_column(column, overflow="fold", no_wrap=place == 0)
    return grid


def _cell(text: str, style: str) -> Text:
    from rich.text import Text

    return Text(text, style="dim" if text == NOTHING else style)


def _sides(*sides: Sequence[str]) -> list[str]:
    return [", ".join(parts) or NOTHING for parts in sides]


def _style(line: str) -> str:
    for begin, style in (("---", "bold"), ("+++", "bold"), ("@@", "cyan"), ("-", "red"), ("+", "green")):
        if line.startswith(begin):
            return style
    return ""
