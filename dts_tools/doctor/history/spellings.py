"""Compares values that are written differently, without the code that converts them."""

import json
import re
from contextlib import suppress
from datetime import datetime
from decimal import Decimal
from typing import Any

_AROUND = " \t\r\n\xa0\u3000\ufeff\u200b\u200e\u200f\u2060"
_PERIOD_WORD = re.compile("yesterday|last-hour|last-month|(today|this-hour|this-month)([-+][0-9]+)?")


def in_decimals(value: Any) -> Any:
    """Return variables or arguments with 0.00005 in place of 5e-05, which versions before 0.10.0 have stored."""
    if isinstance(value, dict):
        return {name: in_decimals(text) for name, text in value.items()}
    if isinstance(value, list):
        return list(map(in_decimals, value))
    has_exponent = isinstance(value, str) and re.fullmatch(r"-?\d(\.\d+)?e[-+]\d{2,3}", value)
    return format(Decimal(value), "f") if has_exponent else value


def can_mean(given: Any, value: Any) -> bool:
    """Return whether a job may read what it was given as this value of a parameter."""
    if isinstance(value, list):
        return any(
            len(items) == len(value) and all(map(can_mean, items, value, strict=False)) for items in _as_lists(given)
        )
    text = _bare(given) if isinstance(given, str) else json.dumps(given)
    if isinstance(value, bool):
        return text.lower() in (("true", "yes", "on") if value else ("false", "no", "off"))
    if isinstance(value, int | float):
        with suppress(ValueError):
            return float(text) == value
        return False
    return text == _bare(value or "") or bool(_PERIOD_WORD.fullmatch(text)) or _is_same_time(text, value)


def _is_same_time(text: str, value: Any) -> bool:
    """An hour may be given with seconds, or with an offset."""
    with suppress(ValueError, TypeError):
        return str(value).endswith("Z") and datetime.fromisoformat(text) == datetime.fromisoformat(value)
    return False


def _as_lists(given: Any) -> list[list[Any]]:
    if not isinstance(given, str):
        return [given if isinstance(given, list) else [given]]
    with suppress(ValueError, RecursionError):
        if isinstance(items := json.loads(_bare(given), parse_float=str, parse_constant=str), list):
            return [items]
    return [list(filter(_bare, re.split(between, given))) for between in ("[\r\n]", "[\r\n,]")]


def _bare(text: str) -> str:
    return text.strip().strip(_AROUND)
