"""How the entries of the audit log are shown."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

import click

from dts_client.param_texts import as_text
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
    """Print a table. On a terminal, ids, refusals and details share the last column, which may wrap."""
    if not on_terminal():
        # Programs read these columns, so a further one appears only where an entry needs it.
        if any(map(_options, entries)):
            print_table((*COLUMNS, "options"), ([*audit_row(entry), _options(entry)] for entry in entries))
        else:
            print_table(COLUMNS, map(audit_row, entries))
        return
    columns = (*COLUMNS[:4], "times", "request", "about")
    print_table(columns, map(_terminal_row, entries), optional=["times", "address", "request"])


def print_entry(entry: Mapping[str, Any], *, as_json: bool) -> None:
    """Print one entry on a line of its own."""
    if as_json:
        click.echo(json.dumps(entry))
        return
    print_line(_joined([*audit_row(entry), _details(entry)]))


def _terminal_row(entry: Mapping[str, Any]) -> Sequence[Cell | str]:
    at, user, address, verb, ids, refused, times, request = audit_row(entry)
    return str(at)[:19] + "Z", user, address, verb, times, request, _joined([ids, refused, _details(entry)])


def _details(entry: Mapping[str, Any]) -> str:
    details = [f"{name}: {as_text(value)}" for name, value in entry.get("details", {}).items()]
    return _joined([_options(entry), *details, f"reason: {entry['reason']}" if entry.get("reason") else ""])


def _options(entry: Mapping[str, Any]) -> str:
    return " ".join(f"--{option}" for option in entry.get("options", ()))


def _joined(cells: Sequence[Cell | str]) -> str:
    return "  ".join(text for cell in cells if (text := cell.text if isinstance(cell, Cell) else cell))
