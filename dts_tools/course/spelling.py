"""Finds a misspelt field in what a student's program has written."""

from collections.abc import Iterator
from difflib import get_close_matches

from dts_tools.course.expectations import Cause

SIMILAR = 0.8
"""How similar two names are at least if one is a misspelling of the other, from 0 to 1."""


def misspelt_field(written: object, example: object, where: str) -> Cause | None:
    """Find a field of `example` that `written` has under a similar name. Both may have nested objects and lists."""
    for found, wanted in _misspellings(written, example):
        return Cause("misspelt", {"where": where, "found": found, "wanted": wanted})
    return None


def _misspellings(written: object, example: object) -> Iterator[tuple[str, str]]:
    if isinstance(written, list) and isinstance(example, list):
        for item in written:
            yield from _misspellings(item, example[0])
    elif isinstance(written, dict) and isinstance(example, dict):
        unknown = {name.lower(): name for name in written if name not in example and name.isprintable()}
        for name in example:
            if name in written:
                yield from _misspellings(written[name], example[name])
            elif similar := get_close_matches(name.lower(), unknown, cutoff=SIMILAR):
                yield unknown[similar[0]], name
