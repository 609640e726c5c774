"""Formats counts and sizes as text, and reads and writes JSON."""

import json
from typing import Any


def plural(number: int, noun: str) -> str:
    """Return a text like "1 task" or "1,200 tasks"."""
    return f"{number:,} {noun}{'' if number == 1 else 's'}"


def format_size(count: float) -> str:
    """Format a number of bytes, like 512 B or 1.5 MiB."""
    for unit in ("B", "KiB", "MiB"):
        if count < 1024:
            return f"{count:.0f} {unit}" if unit == "B" else f"{count:.1f} {unit}"
        count /= 1024
    return f"{count:.1f} GiB"


def shorten_value(text: str, longest: int = 131_072) -> str:
    """Return a value for people: of a large one, only the beginning, its size, and the command that prints it all."""
    if len(text) <= longest:
        return text
    return f"{text[:2000]} ... ({format_size(len(text.encode(errors='replace')))}: dts get --json)"


def compact_json(value: object) -> str:
    """Return JSON without blanks, in which characters outside ASCII are not escaped."""
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def json_object(text: str | bytes) -> dict[str, Any]:
    """Parse a JSON object; the result is empty if the text is not one."""
    try:
        value = json.loads(text)
    except ValueError, RecursionError:
        return {}
    return value if isinstance(value, dict) else {}
