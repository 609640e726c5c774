r"""Prints results: tables and colours on a terminal, plain text in a pipe, or one JSON document.

Names, output and errors of tasks may contain sequences that control the terminal. So all text is escaped here:
control characters are printed like `\x1b`, and markup is not interpreted. rich is imported only for a terminal,
because that takes time.
"""

import json
import os
import sys
import textwrap
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from itertools import zip_longest
from typing import IO, TYPE_CHECKING, Any

import click

from common.domain.text import UNSAFE

if TYPE_CHECKING:
    from rich.console import Console
    from rich.text import Text

STATUS_STYLES: Mapping[str, str] = {
    "PENDING": "yellow",
    "SCHEDULED": "cyan",
    "DISPATCHED": "cyan",
    "RUNNING": "bold blue",
    "SUCCESS": "green",
    "FAILED": "bold red",
    "CANCELLED": "magenta",
}
"""The colour of each status, as a rich style."""
WIDEST = 100
"""The longest line of `page_console`, in columns."""
LONG_TABLE = 100
"""From how many rows on a table is laid out without rich, which takes over a millisecond for each."""


@dataclass(frozen=True, slots=True)
class Cell:
    """A value to print: `text` with a rich style on a terminal, and `plain`, if given, in a pipe."""

    text: str
    style: str = ""
    plain: str | None = None


def status_cell(status: str, warnings: Sequence[object] | bool | None = None) -> Cell:
    """Return the status in its colour. Warnings don't change it in a pipe, where programs compare it."""
    if warnings and status == "SUCCESS":
        return Cell("SUCCESS with warnings", "dark_orange", plain=status)
    return Cell(status, STATUS_STYLES.get(status, ""))


def one_line(text: str) -> str:
    """Escape all control characters, including tabs and line ends."""
    return UNSAFE.sub(lambda match: _escape(match[0]), text)


def many_lines(text: str) -> str:
    """Escape all control characters except tabs and line ends."""
    return UNSAFE.sub(lambda match: match[0] if match[0] in "\n\t" else _escape(match[0]), text)


def on_terminal() -> bool:
    """Return whether stdout is a terminal."""
    return sys.stdout.isatty()


def colour_wanted(stream: IO[str]) -> bool:
    """Return whether to use colours: on a terminal, unless NO_COLOR (https://no-color.org) or TERM forbid it."""
    return stream.isatty() and not os.environ.get("NO_COLOR") and os.environ.get("TERM") != "dumb"


def print_line(text: str) -> None:
    """Print one line on stdout."""
    click.echo(one_line(text))


def print_note(*parts: Cell | str) -> None:
    """Print one line on stderr; the parts are joined by spaces."""
    if not colour_wanted(sys.stderr):
        click.echo(" ".join(_plain(part) for part in parts), err=True)
    elif all(isinstance(part, str) and part.isascii() for part in parts):
        # Without styles and wide characters, `dts submit` need not load rich for its one note.
        text = " ".join(map(_plain, parts))
        click.echo(textwrap.fill(text, _columns(sys.stderr), break_on_hyphens=False), err=True)
    else:
        terminal(sys.stderr).print(_joined(parts))


@contextmanager
def waiting(*parts: Cell | str) -> Iterator[Callable[..., None]]:
    """Show a progress line on stderr during the block, but not in a pipe. Yields a function that replaces its text."""
    if not sys.stderr.isatty():
        yield lambda *_: None
        return
    with terminal(sys.stderr).status(_joined(parts)) as line:
        yield lambda *parts: line.update(_joined(parts))


def print_json(value: Any) -> None:
    """Print `value` as one JSON document, with control characters escaped."""
    utf8 = (sys.stdout.encoding or "").lower().replace("-", "") == "utf8"
    text = json.dumps(value, ensure_ascii=not utf8, indent=2)
    click.echo(UNSAFE.sub(lambda match: match[0] if match[0] == "\n" else _json_escape(match[0]), text))


def print_table(columns: Sequence[str], rows: Iterable[Sequence[Cell | str]], *, elastic: Sequence[str] = ()) -> None:
    """Print a table. On a terminal it has headings, and long values in `elastic` columns are cut.

    In a pipe, print tab-separated rows without headings, for `cut`, `awk` and `while read`.
    """
    if on_terminal():
        rows = list(rows)
        (_draw_table if len(rows) < LONG_TABLE else _draw_long_table)(columns, rows, elastic)
        return
    for row in rows:
        click.echo("\t".join(_plain(cell) for cell in row))


def print_details(pairs: Iterable[tuple[str, Cell | str]]) -> None:
    """Print names and values, one pair per line. On a terminal a value may take several lines."""
    if on_terminal():
        _draw_details(pairs)
        return
    for name, value in pairs:
        click.echo(f"{name}\t{_plain(value)}")


def terminal(stream: IO[str] | None = None) -> "Console":
    """Return a rich console on `stream` (default stdout), without markup and highlighting."""
    from rich.console import Console

    return Console(
        file=stream or sys.stdout, force_terminal=True, markup=False, highlight=False, emoji=False, legacy_windows=False
    )


def page_console() -> "Console":
    """Return the console of a demo, a check or the course: of a readable width on a terminal, or plain in a pipe."""
    import shutil

    from rich.console import Console

    return Console(
        width=min(shutil.get_terminal_size((WIDEST, 24)).columns, WIDEST),
        force_terminal=sys.stdout.isatty(),
        markup=False,
        highlight=False,
        emoji=False,
        legacy_windows=False,
    )


def _columns(stream: IO[str]) -> int:
    with suppress(KeyError, ValueError):
        return max(int(os.environ["COLUMNS"]), 1)
    with suppress(OSError, ValueError):
        return os.get_terminal_size(stream.fileno()).columns or 80
    return 80


def _escape(char: str) -> str:
    # surrogateescape decodes bytes that are not valid UTF-8 to \udc80 and above.
    return char.encode("unicode_escape").decode().replace("\\udc", "\\x")


def _json_escape(char: str) -> str:
    # Strict JSON parsers refuse half of a surrogate pair, even if it is escaped.
    return "\ufffd" if "\ud800" <= char <= "\udfff" else f"\\u{ord(char):04x}"


def _plain(cell: Cell | str) -> str:
    if isinstance(cell, str):
        return one_line(cell)
    return one_line(cell.text if cell.plain is None else cell.plain)


def _text(cell: Cell | str, *, lines: bool = False, style: str = "") -> "Text":
    from rich.text import Text

    value = cell if isinstance(cell, Cell) else Cell(cell)
    shown = many_lines(value.text.rstrip("\n")) if lines else one_line(value.text)
    return Text(shown, style=value.style or style)


def _joined(parts: Iterable[Cell | str]) -> "Text":
    from rich.text import Text

    return Text(" ").join(_text(part) for part in parts)


def _draw_table(columns: Sequence[str], rows: Iterable[Sequence[Cell | str]], elastic: Sequence[str]) -> None:
    from rich.table import Table

    grid = Table(box=None, pad_edge=False, header_style="bold", padding=(0, 2, 0, 0))
    for column in columns:
        grid.add_column(column.upper(), no_wrap=column not in elastic)
    for row in rows:
        texts = [_text(cell) for cell in row]
        for text in texts:
            # Not set for the column, because rich shrinks only columns that may wrap.
            text.no_wrap, text.overflow = True, "ellipsis"
        grid.add_row(*texts)
    terminal().print(grid)


def _draw_long_table(columns: Sequence[str], rows: Iterable[Sequence[Cell | str]], elastic: Sequence[str]) -> None:
    from rich.cells import cell_len, set_cell_size
    from rich.segment import Segment, Segments
    from rich.style import Style

    console = terminal()
    cells = [[Cell(column.upper(), "bold") for column in columns]]
    cells += [[cell if isinstance(cell, Cell) else Cell(cell) for cell in row] for row in rows]
    texts = [[one_line(cell.text) for cell in row] for row in cells]
    widths = [min(console.width, max(map(cell_len, column))) for column in zip_longest(*texts, fillvalue="")]
    for _ in range(sum(widths) + 2 * (len(widths) - 1) - console.width):
        # Elastic columns are cut first, and the widest of them.
        widest = max(range(len(widths)), key=lambda at: (columns[at] in elastic and widths[at] > 1, widths[at]))
        widths[widest] = max(1, widths[widest] - 1)
    segments = []
    for row, line in zip(cells, texts, strict=True):
        for cell, text, width in zip(row, line, widths, strict=False):
            shown = set_cell_size(text, width) if cell_len(text) <= width else set_cell_size(text, width - 1) + "…"
            segments += [Segment(shown, Style.parse(cell.style) if cell.style else None), Segment("  ")]
        segments[-1] = Segment.line()
    console.print(Segments(segments), crop=False)


def _draw_details(pairs: Iterable[tuple[str, Cell | str]]) -> None:
    from rich.table import Table

    grid = Table.grid(padding=(0, 2, 0, 0))
    grid.add_column(no_wrap=True)
    grid.add_column(overflow="fold")
    for name, value in pairs:
        grid.add_row(_text(name, style="dim"), _text(value, lines=True))
    terminal().print(grid)
