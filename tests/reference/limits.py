"""The tables of limits. limits.toml has their words, and says where the code has each value."""

import math
import re
import tomllib
from collections.abc import Callable
from pathlib import Path
from pkgutil import resolve_name

from common.settings import PREFIX, Settings
from tests.reference.blocks import table
from tests.support.doc_pages import ROOT

_PLACEHOLDER = re.compile(r"\{(\w+) (\S+)\}")
_LUA_CONSTANTS = re.compile(r"^local ([A-Z_, ]+) = ([\d,* ]+)$", re.MULTILINE)
_SIZES = {"GiB": 2**30, "MiB": 2**20, "KiB": 2**10, "MB": 10**6}
_TIMES = {"day": 86_400, "hour": 3600, "minute": 60, "second": 1}


def limits(subject: str) -> str:
    rows = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))[subject]
    return table(("what", "limit", "past it"), ([_PLACEHOLDER.sub(_filled, cell) for cell in row] for row in rows))


def _filled(placeholder: re.Match[str]) -> str:
    unit, source = placeholder.groups()
    text = _UNITS[unit](_value(source))
    return f"{text} (`{source}`)" if source.startswith(PREFIX) else text


def _value(source: str) -> float:
    if source.startswith(PREFIX):
        return float(Settings.model_fields[source.removeprefix(PREFIX).lower()].default)
    place, _, name = source.partition(":")
    if place.endswith(".lua"):
        return _lua_constant(ROOT / place, name)
    if "." in name:
        return _bound_of_field(*source.rsplit(".", 1))
    value = resolve_name(source)
    return _longest_match(value) if isinstance(value, str) else float(value)


def _lua_constant(path: Path, name: str) -> float:
    for names, values in _LUA_CONSTANTS.findall(path.read_text(encoding="utf-8")):
        constants = dict(zip(names.split(", "), values.split(", "), strict=True))
        if name in constants:
            return math.prod(map(float, constants[name].split("*")))
    raise ValueError(f"{path.name} has no constant {name}")


def _bound_of_field(model: str, field: str) -> float:
    rules = resolve_name(model).model_fields[field].metadata
    (bound,) = (getattr(rule, kind) for rule in rules for kind in ("le", "max_length") if getattr(rule, kind, None))
    return float(bound)


def _longest_match(pattern: str) -> float:
    """For a pattern of one character and a repetition, like `[a-z][a-z0-9]{0,62}`."""
    (repetitions,) = re.findall(r"\{0,(\d+)\}", pattern)
    return 1 + float(repetitions)


def _bytes(size: float) -> str:
    for unit, factor in _SIZES.items():
        if size >= factor and size % factor == 0:
            return f"{size / factor:,.0f} {unit}"
    return f"{size:,.0f} bytes"


def _time(seconds: float) -> str:
    unit = next(unit for unit, factor in _TIMES.items() if seconds % factor == 0)
    count = seconds / _TIMES[unit]
    return f"{count:,.0f} {unit}{'' if count == 1 else 's'}"


_UNITS: dict[str, Callable[[float], str]] = {
    "count": "{:,.0f}".format,
    "bytes": _bytes,
    "time": _time,
    "ms": lambda milliseconds: _time(milliseconds / 1000),
}
