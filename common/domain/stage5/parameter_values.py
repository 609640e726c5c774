"""The values of a job's parameters, from and to text. Internal."""

import json
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

Value = str | int | float | bool | list[Any] | None
"""None is the value of an optional parameter that was left out."""
TYPES = ("text", "integer", "number", "boolean", "choice", "date", "agent", "list")
JSON_TYPES = {"integer": "integer", "number": "number", "boolean": "boolean", "list": "array"}
"""The values of the other types are strings."""
RELATIVE_DAYS = {"today": 0, "yesterday": -1}
_BOOLEANS = {"true": True, "yes": True, "on": True, "false": False, "no": False, "off": False}
_WHOLE = "(0|[1-9][0-9]{0,30})"


def value_of(kind: str | None, text: str) -> Value:
    """Convert typed text to one value of this type. Invalid text stays, so that it is refused."""
    if kind in ("integer", "number") and re.fullmatch(f"[-+]?{_WHOLE}", text.strip()):
        return int(text)
    if kind == "number" and re.fullmatch(rf"[-+]?({_WHOLE}?\.[0-9]+|{_WHOLE})([eE][-+]?[0-9]{{1,2}})?", text.strip()):
        return float(text)
    return _BOOLEANS.get(text.strip().lower(), text) if kind == "boolean" else text


def typed_value(parameter: Mapping[str, Any], text: str) -> Value:
    """Like `value_of`, for a parameter in a job's document.

    A list is JSON, or has an item on each line. Commas separate items too, if they can't be part of one.
    """
    if parameter.get("type") != "list":
        return None if parameter.get("optional") and not text else value_of(parameter.get("type"), text)
    with suppress(ValueError, RecursionError):
        if text.startswith("["):
            return list(json.loads(text, parse_constant=str))
    kind = parameter.get("of", "text")
    has_commas = kind in ("text", "number") or any("," in choice for choice in parameter.get("choices", ()))
    return [value_of(kind, item) for item in re.split(r"\r?\n" if has_commas else r"\r?\n|, *", text) if item]


def texts_by_name(parameters: Mapping[str, Mapping[str, Any]], pairs: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Return the texts of a command line, with a line for each item of a list. Raises ValueError."""
    texts: dict[str, str] = {}
    for name, text in pairs:
        if name in texts and name in parameters and parameters[name].get("type") != "list":
            raise ValueError(f"{name!r} is given twice; only a list takes several values.")
        texts[name] = f"{texts[name]}\n{text}" if name in texts else text
    return texts


def as_text(value: object) -> str:
    """Return any JSON value as its environment variable has it: text as it is, null as '', and the rest as JSON."""
    if value is None or isinstance(value, str):
        return value or ""
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))
