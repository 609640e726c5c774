"""How the entries of the audit log are shown."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

import click

from dts_tools.output.console import Cell, print_line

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


def print_entry(entry: Mapping[str, Any], *, as_json: bool) -> None:
    """Print one entry on a line of its own."""
    if as_json:
        click.echo(json.dumps(entry))
        return
    print_line("  ".join(text for cell in audit_row(entry) if (text := cell.text if isinstance(cell, Cell) else cell)))
