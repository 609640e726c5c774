"""How the entries of the audit log are shown."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

import click

from dts_tools.output.console import Cell, on_terminal, print_line, print_table

COLUMNS = ("at", "user", "address", "verb", "ids", "refused", "times", "request")
SHOWN = 3
"""How many ids a terminal shows of one entry."""


def audit_row(entry: Mapping[str, Any]) -> Sequence[Cell | str]:
    """Return the entry as one row under `COLUMNS`."""
    ids = entry["ids"]
    more = f" and {len(ids) - SHOWN} more" if len(ids) > SHOWN else ""
    refused = f"{entry['problem']} {entry['tried'] or ''}".strip() if entry["problem"] else ""
    return (
        str(entry["at"]),
        str(entry["user"] or ""),
        str(entry["address"] or ""),
        str(entry["verb"]),
        Cell(" ".join(ids[:SHOWN]) + more, plain=" ".join(ids)),
        refused,
        str(entry["count"]) if entry["count"] > 1 else "",
        str(entry["requestId"] or ""),
    )


def print_entries(entries: Sequence[Mapping[str, Any]]) -> None:
    """Print a table. On a terminal, ids and refusals share the last column, which may take a second line. Internal."""
    if not on_terminal():
        print_table(COLUMNS, map(audit_row, entries))
        return
    rows = (
        (str(at)[:19] + "Z", user, address, verb, times, request, _joined([ids, refused]))
        for at, user, address, verb, ids, refused, times, request in map(audit_row, entries)
    )
    print_table((*COLUMNS[:4], "times", "request", "about"), rows, optional=["times", "address", "request"])


def print_entry(entry: Mapping[str, Any], *, as_json: bool) -> None:
    """Print one entry on a line of its own."""
    if as_json:
        click.echo(json.dumps(entry))
        return
    print_line(_joined(audit_row(entry)))


def _joined(cells: Sequence[Cell | str]) -> str:
    return "  ".join(text for cell in cells if (text := cell.text if isinstance(cell, Cell) else cell))
