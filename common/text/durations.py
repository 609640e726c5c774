"""Reads and writes durations like 90s, 5m, 1h30m or "2 hours"."""

import re
from decimal import Decimal

from common.text.phrases import phrase

_UNITS = {
    name: Decimal(seconds)
    for names, seconds in {
        "ms": "0.001",
        "s sec secs second seconds": "1",
        "m min mins minute minutes": "60",
        "h hr hrs hour hours": "3600",
        "d day days": "86400",
        "w week weeks": "604800",
    }.items()
    for name in names.split()
}
_PART = r"([0-9]{1,12}(?:\.[0-9]{1,9})?) ?([A-Za-z]{1,7}) ?"
DURATION = rf"(?:{_PART}){{1,6}}"
"""The pattern of a duration, with any word as a unit."""
EXAMPLES = "like 90s, 5m or 1h30m"


def parse_duration(text: str) -> float | None:
    """Return the seconds of a duration, or None if the text is not one. Units must go from large to small.

    A capital M is no unit, because other programs read it as a month.
    """
    if not re.fullmatch(DURATION, text.strip()):
        return None
    parts = re.findall(_PART, text)
    units = [_UNITS.get(unit if unit == "M" else unit.lower(), Decimal(0)) for _, unit in parts]
    if not all(units) or units != sorted(set(units), reverse=True):
        return None
    return float(sum(Decimal(number) * unit for (number, _), unit in zip(parts, units, strict=True)))


def duration_text(seconds: float) -> str:
    """Return a duration as people write it, like 1h30m. Nothing is rounded."""
    if seconds % 1:
        return str(seconds)
    text = ""
    rest = int(seconds)
    for unit, size in (("d", 86_400), ("h", 3600), ("m", 60), ("s", 1)):
        count, rest = divmod(rest, size)
        text += f"{count}{unit}" if count else ""
    return text or "0s"


def rough_duration(seconds: float) -> str:
    """Return a duration as a message in one unit, like "9 minutes"."""
    if seconds >= 10 * 86_400:
        return phrase("days", "{} days", round(seconds / 86_400))
    if seconds >= 7200:
        return phrase("found.hours", "{} hours", round(seconds / 3600))
    if seconds >= 120:
        return phrase("found.minutes", "{} minutes", int(seconds / 60))
    return phrase("found.seconds", "{} s", max(0, int(seconds)))
