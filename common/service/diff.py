"""Compares two definitions field by field, without showing their secrets. Internal."""

from collections.abc import Iterator, Mapping
from typing import Any

from typing_extensions import TypedDict

from common.features.notifications.headers import hide_headers
from common.features.notifications.receivers import HIDDEN
from common.features.notifications.urls import hide_urls
from common.text.passwords import hide_passwords, is_password

Path = tuple[str, ...]
_NULL = object()
"""A null that a task gets as a value. In any other field, null is the same as leaving the field out."""


class FieldChange(TypedDict):
    """A field that differs; null if it is not set. Passwords and the secret parts of `notify` are shown as ***."""

    field: str
    old: Any
    new: Any


def changed_fields(old: Mapping[str, Any], new: Mapping[str, Any]) -> list[FieldChange]:
    """Return each field that differs. Its two values are equal if only a hidden part differs."""
    before, after = dict(_leaves(old)), dict(_leaves(new))
    paths = [path for path in after | before if _differs(before.get(path), after.get(path))]
    if not paths:
        return []
    before, after = (dict(_leaves(hide_urls(hide_headers(one)))) for one in (old, new))
    return [
        {"field": ".".join(path), "old": _shown(path, before.get(path)), "new": _shown(path, after.get(path))}
        for path in paths
    ]


def _differs(old: Any, new: Any) -> bool:
    # For Python, True equals 1.
    return bool(old != new) or isinstance(old, bool) != isinstance(new, bool)


def _leaves(value: Any, path: Path = ()) -> Iterator[tuple[Path, Any]]:
    if isinstance(value, list) and any(isinstance(one, Mapping) for one in value):
        value = {str(index): one for index, one in enumerate(value)}
    if isinstance(value, Mapping) and (value or not path):
        for name, one in value.items():
            yield from _leaves(one, (*path, name))
    else:
        yield path, _NULL if value is None and {"params", "kwargs", "forEach", "onlyIf", "args"} & {*path} else value


def _shown(path: Path, value: Any) -> Any:
    """Diffs end up in the logs of CI systems, which more people read than the server's jobs."""
    if value is _NULL:
        return "null"
    if isinstance(value, list):
        return [_shown(path, one) for one in value]
    if not isinstance(value, str):
        return int(value) if isinstance(value, float) and value.is_integer() else value
    hidden = hide_passwords(value)
    return HIDDEN if path[-2:-1] == ("env",) and hidden == value and is_password(path[-1], value) else hidden
