"""Reads and writes the durations in forms. They need a unit, whereas a number in YAML or in the API means seconds."""

import re

from common.domain.errors import InvalidTask
from common.text.durations import EXAMPLES, duration_text, parse_duration
from common.text.phrases import Phrase, phrase


def typed_seconds(text: str) -> float:
    """Return the seconds of a duration that somebody has typed. Only 0 needs no unit. Raises InvalidTask."""
    text = text.strip()
    if text == "0":
        return 0.0
    if re.fullmatch(r"[0-9]{1,12}(\.[0-9]{1,9})?", text):
        english = "{0} has no unit; write {0}s for seconds, {0}m for minutes or {0}h for hours"
        raise InvalidTask(phrase("form.no-unit", english, text))
    seconds = parse_duration(text)
    if seconds is None:
        shown = repr(text[:100])
        raise InvalidTask(Phrase(f"{shown} is not a duration {EXAMPLES}", "form.duration", shown))
    return seconds


def field_text(seconds: float) -> str:
    """Return the text from which `typed_seconds` gets this duration."""
    return f"{seconds:.9f}".rstrip("0").rstrip(".") + "s" if seconds % 1 else duration_text(seconds)
