"""The values of parameters as text. Commands get them in this form, and filters compare them in it."""

import json
from collections.abc import Mapping
from datetime import date


def as_text(value: object) -> str:
    """Return any JSON value as its environment variable has it: text as it is, null as '', and the rest as JSON."""
    if value is None or isinstance(value, str):
        return value or ""
    if isinstance(value, float):
        from decimal import Decimal

        # Programs like bc and `sort -n` misread 5e-05.
        return format(Decimal(repr(value)), "f")
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def as_texts(params: Mapping[str, object]) -> dict[str, str]:
    """Return the text of each value, also of a date. Raises TypeError for a datetime, which could mean several."""
    return {name: value.isoformat() if type(value) is date else as_text(value) for name, value in params.items()}


def as_pairs(params: Mapping[str, object]) -> list[str]:
    """Return each value like `day=2027-03-01`, as the filter `param` of the REST API takes it."""
    return [f"{name}={text}" for name, text in as_texts(params).items()]


def has_params(params: Mapping[str, object], wanted: Mapping[str, object]) -> bool:
    """Return whether the parameters of a run have all the wanted values."""
    return all(name in params and as_text(params[name]) == as_text(value) for name, value in wanted.items())
