"""Compares two texts for a page."""

from collections.abc import Iterator
from difflib import unified_diff
from itertools import islice

_KINDS = {"+": "added", "-": "removed", "@": "gap"}


def changes(old: str, new: str) -> Iterator[tuple[str, str]]:
    """Yield the lines of a unified diff, each with its kind: added, removed, gap, or '' if it is the same."""
    # The first three lines name the files and the first position.
    for line in islice(unified_diff(old.split("\n"), new.split("\n"), lineterm=""), 3, None):
        kind = _KINDS.get(line[0], "")
        yield kind, "⋯" if kind == "gap" else f"{line[0]} {line[1:]}"
