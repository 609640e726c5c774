"""The summary after a demo: guarantees, gaps, and commands to try."""

from collections.abc import Iterator

from rich.console import Group, RenderableType
from rich.rule import Rule
from rich.table import Table
from rich.text import Text

from dts_tools.demo.engine.scenario import Scenario
from dts_tools.demo.engine.texts import Texts
from dts_tools.lab.stages import StageSpec


def summary(
    spec: StageSpec, scenario: Scenario, texts: Texts, phrases: Texts, claims: int, seconds: float
) -> RenderableType:
    """Return the summary. It is printed after the servers have stopped."""
    return Group(*_parts(spec, scenario, texts, phrases, claims, seconds))


def _parts(
    spec: StageSpec, scenario: Scenario, texts: Texts, phrases: Texts, claims: int, seconds: float
) -> Iterator[RenderableType]:
    yield Text()
    yield Rule(Text(phrases("demo.summary"), style="bold"), align="left", style="cyan")
    yield Text(phrases("demo.held", claims=claims, seconds=seconds), style="green")
    yield Text()
    yield Text(phrases("demo.holds", number=spec.number), style="bold")
    yield _list(("✓", "green", texts(f"ledger.{name}"), "") for name in scenario.ledger.holds)
    yield Text()
    if scenario.ledger.lacks:
        yield Text(phrases("demo.lacks", number=spec.number), style="bold")
        yield _list(
            ("○", "magenta", texts(f"ledger.{name}"), phrases("demo.brought_by", stage=stage))
            for name, stage in scenario.ledger.lacks.items()
        )
        yield Text()
    yield Text(phrases("demo.next"), style="bold")
    yield Text(phrases("demo.beside"), style="dim")
    for command in scenario.next_commands:
        yield Text(f"  {command}", overflow="fold")
    yield Text()
    yield Text(phrases("demo.words"), style="dim")
    yield Text(phrases("demo.ended"), style="dim")


def _list(rows: Iterator[tuple[str, str, str, str]]) -> Table:
    grid = Table.grid(padding=(0, 1, 0, 0))
    grid.add_column()
    grid.add_column(overflow="fold")
    grid.add_column(no_wrap=True)
    for sign, style, text, aside in rows:
        grid.add_row(Text(f"  {sign}", style=style), Text(text), Text(aside, style=style))
    return grid
