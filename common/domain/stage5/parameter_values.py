"""The values of a job's parameters, from and to text. Internal."""

import re

Value = str | int | bool
TYPES = ("text", "integer", "boolean", "choice", "date")
JSON_TYPES = {"integer": "integer", "boolean": "boolean"}
"""The values of the other types are strings."""
RELATIVE_DAYS = {"today": 0, "yesterday": -1}
_BOOLEANS = {"true": True, "yes": True, "on": True, "false": False, "no": False, "off": False}


def value_of(kind: str | None, text: str) -> Value:
    """Convert typed text to a value for a parameter of this type. Invalid text stays, so that it is refused."""
    if kind == "integer" and re.fullmatch(r"[-+]?(0|[1-9][0-9]{0,30})", text.strip()):
        return int(text)
    return _BOOLEANS.get(text.strip().lower(), text) if kind == "boolean" else text


def as_text(value: Value) -> str:
    """Return a value as its environment variable has it."""
    return str(value).lower() if isinstance(value, bool) else str(value)
