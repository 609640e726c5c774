"""Draws panels with rich. Control characters are escaped, and long lines are cut to fit."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from rich.cells import cell_len
from rich.console import Console, ConsoleOptions, Group, RenderableType, RenderResult
from rich.table import Table
from rich.text import Text

from dts_tools.demo.engine.texts import Texts
from dts_tools.demo.terminal.panels import Content, Panel, Row
from dts_tools.output.console import Cell, one_line

LONGEST = 500
"""How many characters of a cell are processed. No terminal shows more on one line."""


def drawing(
    panels: Sequence[Panel], phrases: Texts, fresh: Collection[tuple[str, str]] = (), *, commands: int = 9
) -> RenderableType:
    """Draw all panels below each other. Mark the `fresh` rows, and show up to `commands` commands for each panel."""
    parts: list[RenderableType] = []
    for panel in panels:
        parts += [_title(panel, phrases, commands), _table(panel, phrases, fresh), _more(panel, phrases)]
    return Group(*parts)


def dense_drawing(panels: Sequence[Panel], phrases: Texts, fresh: Collection[tuple[str, str]]) -> RenderableType:
    """Like `drawing`, but without a line below each panel: its title says how many rows are hidden."""
    parts: list[RenderableType] = []
    for panel in panels:
        parts += [
            _title(panel, phrases, len(panel.commands), _more(panel, phrases).plain),
            _table(panel, phrases, fresh),
        ]
    return Group(*parts)


def text(content: Content, style: str = "") -> Text:
    """Return a cell's content as one line, with control characters escaped."""
    parts = content if isinstance(content, tuple) else (content,)
    joined = Text(no_wrap=True, overflow="ellipsis", style=style)
    for part in parts:
        cell = part if isinstance(part, Cell) else Cell(part)
        joined.append(one_line(cell.text[:LONGEST]), style=cell.style or None)
    return joined


@dataclass(frozen=True, slots=True)
class _Title:
    """A heading with those commands that fit on its line, because a command that is cut can't be run."""

    heading: Text
    commands: Sequence[str]

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        line = self.heading.copy()
        separator = "   "
        for command in map(one_line, self.commands):
            if cell_len(line.plain + separator + command) > options.max_width:
                break
            line.append(separator + command, style="dim")
            separator = " ; "
        yield line


def _title(panel: Panel, phrases: Texts, commands: int, note: str = "") -> _Title:
    title = Text(no_wrap=True, overflow="ellipsis")
    title.append(phrases(f"panel.{panel.id}"), style="bold")
    title.append(note)
    return _Title(title, panel.commands[:commands])


def _table(panel: Panel, phrases: Texts, fresh: Collection[tuple[str, str]]) -> RenderableType:
    if panel.problem:
        return text(f"   {panel.problem}", "bold red")
    grid = Table(box=None, pad_edge=False, padding=(0, 2, 0, 0), header_style="dim", show_edge=False)
    grid.add_column("", width=1)
    for column in panel.columns:
        # rich shrinks only columns that may wrap.
        grid.add_column(text(phrases(f"column.{column}")), overflow="ellipsis", no_wrap=column not in _ELASTIC)
    for row in panel.rows:
        _add(grid, row, new=(panel.id, row.key) in fresh, width=len(panel.columns))
    if not panel.rows:
        grid.add_row("", Text(phrases("panel.none"), style="dim"))
    return grid


def _more(panel: Panel, phrases: Texts) -> Text:
    more = f"   {phrases('panel.more', count=panel.hidden)}" if panel.hidden else ""
    return Text(more, style="dim")


_ELASTIC = ("last_change", "output", "first", "boot", "process", "log", "message", "next_message", "watches")


def _add(grid: Table, row: Row, *, new: bool, width: int) -> None:
    style = "bold" if new else ""
    cells = [*row.cells, *([row.moving] if len(row.cells) < width else [])]
    grid.add_row(Text("▸" if new else "", style="yellow"), *(text(cell, style) for cell in cells))
