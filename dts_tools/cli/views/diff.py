"""Prints how definitions change, for `dts apply` and `dts schedule add --replace`."""

import json
import sys
from collections.abc import Iterator, Sequence
from difflib import unified_diff
from typing import Any

import click

from dts_client.apply_types import ChangedField, ChangedObject, FileLine
from dts_tools.output.console import colour_wanted, many_lines

SIGNS = {"create": "+", "change": "~", "delete": "-"}
_COLOURS = {"+": "green", "~": "yellow", "-": "red"}
MOST_FILES = 50


def print_changes(changes: Sequence[ChangedObject], *, err: bool = False) -> None:
    """Print a diff: a heading for each object, and the fields that differ."""
    lines: list[str] = []
    for change in changes:
        sign = SIGNS[change["action"]]
        place = f"  ({place_of(change)})" if change["file"] else ""
        lines.append(_styled(sign, f"{sign} {change['kind']} {change['id']}", bold=True) + _styled("", place))
        lines += [_styled(line[0], f"    {line}") for field in change["fields"] for line in _lines(field)]
    if lines:
        click.echo("\n".join(lines), err=err, color=colour_wanted(sys.stderr if err else sys.stdout))


def _lines(change: ChangedField) -> Iterator[str]:
    name, old, new = change["field"], change["old"], change["new"]
    if files := change.get("files"):
        yield f"{'+' if old is None else '-' if new is None else '~'} {name}:"
        yield from (f"{SIGNS[file['action']]}   {file['path']}" for file in files[:MOST_FILES])
        if files[MOST_FILES:]:
            yield f"    and {len(files) - MOST_FILES} more; --json lists all"
    elif old == new:
        yield f"~ {name}: a hidden value changes"
    elif any(isinstance(value, str) and "\n" in value.strip() for value in (old, new)):
        yield f"{'+' if old is None else '-' if new is None else '~'} {name}:"
        before, after = ([] if value is None else _text(value, whole=True).split("\n") for value in (old, new))
        for line in list(unified_diff(before, after, n=2))[3:]:
            yield "    ..." if line.startswith("@@") else f"{line[0]}   {line[1:]}"
    else:
        yield from (f"{sign} {name}: {_text(value)}" for sign, value in (("-", old), ("+", new)) if value is not None)


def _text(value: Any, *, whole: bool = False) -> str:
    """Return a text as it is, unless blanks at its ends would be invisible."""
    if isinstance(value, str) and (whole or (value and value == value.strip())):
        return value.removesuffix("\n")
    return json.dumps(value, ensure_ascii=False)


def place_of(where: FileLine) -> str:
    """Return FILE:LINE, or only the file if the line is unknown."""
    return f"{where['file']}:{where['line']}" if where["line"] else str(where["file"])


def _styled(sign: str, text: str, *, bold: bool = False) -> str:
    return click.style(many_lines(text), fg=_COLOURS.get(sign), bold=bold or None)
