"""Prints the changes, the errors and the progress of `dts apply`. Internal."""

import json
import sys
import threading
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from difflib import unified_diff
from typing import Any

import click

from dts_client.errors import DtsError
from dts_tools.cli.errors import print_error
from dts_tools.output.console import colour_wanted, many_lines, print_note, waiting

Document = Mapping[str, Any]
_SIGNS = {"create": "+", "change": "~", "delete": "-"}
_COLOURS = {"+": "green", "~": "yellow", "-": "red"}
MOST_NAMED = 20
MOST_FILES = 50


def print_changes(changes: Sequence[Document]) -> None:
    """Print a diff: a heading for each object, and the fields that differ."""
    lines: list[str] = []
    for change in changes:
        sign = _SIGNS[change["action"]]
        place = f"  ({_place(change)})" if change["file"] else ""
        lines.append(_styled(sign, f"{sign} {change['kind']} {change['id']}", bold=True) + _styled("", place))
        lines += [_styled(line[0], f"    {line}") for field in change["fields"] for line in _lines(field)]
    if lines:
        click.echo("\n".join(lines), color=colour_wanted(sys.stdout))


def print_summary(result: Document) -> None:
    """Print the warnings and the number of changes, on standard error."""
    for warning in result["warnings"]:
        print_note(f"warning: {warning}")
    if left := result["leftovers"]:
        more = f" and {len(left) - MOST_NAMED} more" if left[MOST_NAMED:] else ""
        print_note(f"No longer in the files: {', '.join(left[:MOST_NAMED])}{more}. --prune deletes them.")
    counts = Counter(change["action"] for change in result["changes"])
    parts = [f"{counts[verb]} {f'to {verb}' if result['dryRun'] else f'{verb}d'}" for verb in _SIGNS if counts[verb]]
    end = " Nothing was changed." if result["dryRun"] or not parts else ""
    print_note(f"Source {result['source']}: {', '.join([*parts, str(result['unchanged']) + ' unchanged'])}.{end}")


def print_errors(errors: Sequence[Document]) -> None:
    """Print each error as FILE:LINE: MESSAGE, which editors and CI systems turn into links."""
    for error in errors:
        print_note(f"{_place(error)}: {error['message']}" if error["file"] else error["message"])
    print_error(f"{len(errors)} error{'s' * (len(errors) > 1)}; nothing was changed")


@contextmanager
def showing_progress(running: Callable[[], Document | None]) -> Iterator[None]:
    """Show what the server is applying during the block: in one line on a terminal, else every few seconds."""
    over, on_terminal = threading.Event(), sys.stderr.isatty()

    def follow(show: Callable[[str], None]) -> None:
        while not over.wait(0.5 if on_terminal else 3):
            with suppress(DtsError):
                if (now := running()) and now["total"] and not over.is_set():
                    show(f"Applying {now['source']}: {now['done']} of {now['total']} changes")

    with waiting("Checking the files") as update:
        threading.Thread(target=follow, args=[update if on_terminal else print_note], daemon=True).start()
        try:
            yield
        finally:
            over.set()


def _lines(change: Document) -> Iterator[str]:
    name, old, new = change["field"], change["old"], change["new"]
    if files := change.get("files"):
        yield f"{'+' if old is None else '-' if new is None else '~'} {name}:"
        yield from (f"{_SIGNS[file['action']]}   {file['path']}" for file in files[:MOST_FILES])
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


def _place(where: Document) -> str:
    return f"{where['file']}:{where['line']}" if where["line"] else str(where["file"])


def _styled(sign: str, text: str, *, bold: bool = False) -> str:
    return click.style(many_lines(text), fg=_COLOURS.get(sign), bold=bold or None)
