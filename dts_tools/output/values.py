"""Formats expected and actual values as one line."""

from collections.abc import Callable, Mapping
from typing import Any

from rich.cells import cell_len

from dts_tools.output.console import one_line

LONGEST = 400


def format_value(value: Any, phrases: Callable[[str], str] | None = None) -> str:
    """Return the value of a probe as one line. Control characters are escaped, and long values cut.

    `phrases` translates yes and no.
    """
    if isinstance(value, Mapping):
        text = "  ".join(f"{name}={_word(item, phrases)}" for name, item in value.items())
    elif isinstance(value, list) and any(isinstance(item, Mapping) for item in value):
        text = "; ".join(format_value(item, phrases) for item in value)
    elif isinstance(value, list):
        text = " → ".join(map(str, value)) or "–"
    else:
        text = _word(value, phrases)
    harmless = one_line(text)
    return harmless if len(harmless) <= LONGEST else harmless[:LONGEST] + "…"


def aligned(*labels: str) -> list[str]:
    """Pad the labels with spaces to the same width."""
    widest = max(map(cell_len, labels))
    return [label + " " * (widest - cell_len(label)) for label in labels]


def _word(value: Any, phrases: Callable[[str], str] | None) -> str:
    if isinstance(value, bool):
        word = "yes" if value else "no"
        return phrases(f"cell.{word}") if phrases else word
    return repr(value) if isinstance(value, str) and (not value or " " in value or "\n" in value) else str(value)
