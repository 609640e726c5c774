r"""Prints results: tables and colours on a terminal, plain text in a pipe, or one JSON document.

Names, output and errors of tasks may contain sequences that control the terminal. So all text is escaped here:
control characters are printed like `\x1b`, and markup is not interpreted. rich is imported only for a terminal,
because that takes time.
"""

import json
import os
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from itertools import zip_longest
from typing import IO, TYPE_CHECKING, Any

import click

from common.text.decoding import UNSAFE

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
_GAP = 2
_READABLE, _SHORTEST = 24, 12
"""How wide a table keeps a text before it drops other columns, and when it has none left to drop."""
_NAME = re.compile(r"[\w.:#@-]+", re.ASCII)
_COMMAND = re.compile(": (dts |--)")
"""Finds a command or option at the end of a message. A line break in it would be copied with it."""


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
        import textwrap

        # Without styles and wide characters, `dts submit` need not load rich for its one note.
        text = " ".join(map(_plain, parts))
        wrapped = textwrap.fill(text, _columns(sys.stderr), break_long_words=False, break_on_hyphens=False)
        click.echo(text if _COMMAND.search(text) else wrapped, err=True)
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


def print_table(
    columns: Sequence[str],
    rows: Iterable[Sequence[Cell | str]],
    *,
    elastic: Sequence[str] = (),
    optional: Sequence[str] = (),
) -> None:
    """Print a table. On a terminal it has headings, and those `optional` columns that fit; name the most useful first.

    Only texts in `elastic` columns are cut, and never an id or name. Other long values continue on the next line.
    In a pipe, print tab-separated rows without headings, for `cut`, `awk` and `while read`.
    """
    if on_terminal():
        _draw_table(columns, rows, elastic, optional)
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


def terminal(stream: IO[str] | None = None) -> Console:
    """Return a rich console on `stream` (default stdout), without markup and highlighting."""
    from rich.console import Console

    return Console(
        file=stream or sys.stdout, force_terminal=True, markup=False, highlight=False, emoji=False, legacy_windows=False
    )


def page_console() -> Console:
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


def _text(cell: Cell | str, *, lines: bool = False, style: str = "") -> Text:
    from rich.text import Text

    value = cell if isinstance(cell, Cell) else Cell(cell)
    shown = many_lines(value.text.rstrip("\n")) if lines else one_line(value.text)
    return Text(shown, style=value.style or style)


def _joined(parts: Iterable[Cell | str]) -> Text:
    from rich.text import Text

    return Text(" ").join(_text(part) for part in parts)


def _draw_table(
    columns: Sequence[str], rows: Iterable[Sequence[Cell | str]], elastic: Sequence[str], optional: Sequence[str]
) -> None:
    # rich's Table can't drop columns, and takes over a millisecond for each row.
    from rich.cells import cell_len
    from rich.segment import Segment, Segments

    console, segments = terminal(), []
    cells = [[Cell(column.upper(), "bold") for column in columns]]
    cells += [[cell if isinstance(cell, Cell) else Cell(cell) for cell in row] for row in rows]
    texts = list(zip_longest(*([one_line(cell.text) for cell in row] for row in cells), fillvalue=""))
    cut, room = [at for at, column in enumerate(columns) if column in elastic], console.width
    widths = _column_widths(texts, cut, [columns.index(name) for name in optional if name in columns], room)
    for number, row in enumerate(cells):
        start = end = 0
        for at, width in widths.items():
            for text in _cell_lines(texts[at][number], width, elastic=at in cut):
                left = start if start + cell_len(text) <= room else min(start, 2 * _GAP)
                space = "\n" + " " * left if end and end >= left else " " * (left - end)
                segments += [Segment(space), Segment(text, console.get_style(row[at].style or "none"))]
                end = left + cell_len(text)
            start += width + _GAP
        segments.append(Segment.line())
    console.print(Segments(segments), crop=False)


def _cell_lines(text: str, width: int, *, elastic: bool) -> list[str]:
    """Cut or wrap a long text. Names and commands stay in one piece, so that they can be copied."""
    import textwrap

    from rich.cells import cell_len, set_cell_size

    if cell_len(text) <= width or _NAME.fullmatch(text):
        return [text] if text else []
    if elastic:
        return [set_cell_size(text, width - 1) + "…"]
    if width < _READABLE or "`" in text or _COMMAND.search(text) or any(len(word) > width for word in text.split()):
        return [text]
    return textwrap.wrap(text, width, break_long_words=False, break_on_hyphens=False)


def _column_widths(texts: Sequence[Sequence[str]], cut: list[int], optional: list[int], room: int) -> dict[int, int]:
    """Return the widths of the columns to show, by position. `texts` has each column's heading and values."""
    from rich.cells import cell_len

    def needed(at: int, for_text: int) -> int:
        # Messages come last. A long one takes the next line, so it need not displace other columns.
        if at in cut or (at == len(texts) - 1 and at not in optional):
            return min(full[at], max([for_text, *map(len, filter(_NAME.fullmatch, texts[at]))]))
        return full[at]

    full = {at: max(map(cell_len, column)) for at, column in enumerate(texts)}
    if _spare(full, room) >= 0:
        return full
    filled = [at for at, (_, *values) in enumerate(texts) if any(values) or not values]
    widths = {at: needed(at, _READABLE) for at in filled if at not in optional}
    for at in optional:
        if at in filled and (width := needed(at, _READABLE)) + _GAP <= _spare(widths, room):
            widths[at] = width
    if _spare(widths, room) < 0:
        widths = {at: needed(at, _SHORTEST) for at in widths}
        # A long value in the last column takes the next line, and leaves the other columns aligned.
        last = max(widths)
        widths[last] = min(widths[last], max(_SHORTEST, widths[last] + _spare(widths, room)))
    return _resized(dict(sorted(widths.items())), full, room)


def _resized(widths: dict[int, int], full: dict[int, int], room: int) -> dict[int, int]:
    while _spare(widths, room) < 0 and max(widths.values()) > 1:
        widths[max(widths, key=widths.__getitem__)] -= 1
    while _spare(widths, room) > 0 and (short := [at for at in widths if widths[at] < full[at]]):
        widths[min(short, key=widths.__getitem__)] += 1
    return widths


def _spare(widths: dict[int, int], room: int) -> int:
    return room + _GAP - sum(width + _GAP for width in widths.values())


def _draw_details(pairs: Iterable[tuple[str, Cell | str]]) -> None:
    from rich.table import Table

    grid = Table.grid(padding=(0, 2, 0, 0))
    grid.add_column(no_wrap=True)
    grid.add_column(overflow="fold")
    for name, value in pairs:
        grid.add_row(_text(name, style="dim"), _text(value, lines=True))
    terminal().print(grid)
