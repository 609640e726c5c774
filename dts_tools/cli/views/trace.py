"""Prints a task's events: a column for each process on a wide terminal, otherwise one line per event."""

import json
import shutil
from collections.abc import Iterable, Sequence

from dts_tools.cli.task_trace import TraceEvent, role_position
from dts_tools.output.console import STATUS_STYLES, Cell, on_terminal, one_line, print_table, terminal

LINE = ("when", "who", "level", "try", "what", "more")
NARROWEST = 16
"""The width in characters that a column needs to be readable."""
BESIDE = 18
"""The width in characters of the columns for time and attempt."""
GAP = 2
STYLES = {"debug": "dim", "warning": "yellow", "error": "bold red", "critical": "bold red"}
SHOWN = ("agent", "reason")
"""The fields of an event that are shown in columns."""


def show(trail: Sequence[TraceEvent]) -> None:
    """Print the events, in columns if the terminal is wide enough."""
    processes = _processes(trail)
    room = shutil.get_terminal_size().columns - BESIDE
    if on_terminal() and room >= len(processes) * (NARROWEST + GAP):
        _draw(trail, processes)
    else:
        print_table(LINE, _lines(trail), elastic=["what", "more"])


def document_of(task_id: str, trail: Iterable[TraceEvent], logs: Sequence[str]) -> dict[str, object]:
    """Return the events as one JSON document."""
    return {
        "taskId": task_id,
        "logs": list(logs),
        "events": [
            {
                "time": one.at,
                "who": one.who,
                "role": one.role or None,
                "level": one.level,
                "event": one.what,
                "attempt": one.attempt or None,
                "more": dict(one.more),
                "exception": one.exception or None,
            }
            for one in trail
        ],
    }


def _processes(trail: Iterable[TraceEvent]) -> list[str]:
    """Return the names of the processes, in the order in which a task passes them."""
    known = {one.who: one.role for one in trail}
    return sorted(known, key=lambda who: (role_position(known[who]), who))


def _lines(trail: Sequence[TraceEvent]) -> Iterable[Sequence[Cell | str]]:
    for one in trail:
        more = " ".join(f"{name}={_text(value)}" for name, value in one.more.items())
        attempt = str(one.attempt or "")
        when = Cell(_since(one, trail), plain=one.at)
        yield when, one.who, Cell(one.level, STYLES.get(one.level, "")), attempt, Cell(_words(one), _style(one)), more


def _draw(trail: Sequence[TraceEvent], processes: Sequence[str]) -> None:
    from rich.table import Table
    from rich.text import Text

    grid = Table(box=None, pad_edge=False, header_style="bold", padding=(0, GAP, 0, 0))
    grid.add_column("AFTER", justify="right", no_wrap=True)
    grid.add_column("TRY", no_wrap=True)
    for who in processes:
        grid.add_column(Text(one_line(who)), overflow="fold", ratio=1)
    for one in trail:
        shown = " ".join(f"{name}={_text(one.more[name])}" for name in SHOWN if one.more.get(name) not in (None, ""))
        cell = Text(one_line(_words(one)), style=_style(one)).append(f" {one_line(shown)}" if shown else "", "dim")
        cells = [cell if who == one.who else Text() for who in processes]
        grid.add_row(Text(_since(one, trail)), Text(str(one.attempt or "")), *cells)
    terminal().print(grid)


def _since(one: TraceEvent, trail: Sequence[TraceEvent]) -> str:
    return f"+{max(0.0, one.seconds - trail[0].seconds):.3f} s"


def _words(one: TraceEvent) -> str:
    """Return what happened; for an error with a stack trace, also its last line."""
    last = one.exception.rstrip().rpartition("\n")[2]
    return f"{one.what}: {last}" if last else one.what


def _style(one: TraceEvent) -> str:
    return STYLES.get(one.level, "") or STATUS_STYLES.get(one.what.rpartition(" ")[2], "")


def _text(value: object) -> str:
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
