"""Compares two definitions field by field, without showing their secrets."""

from collections.abc import Iterator, Mapping
from typing import Any, TypedDict

from common.features.notifications.headers import hide_headers
from common.features.notifications.urls import hide_urls
from common.text.passwords import hide_in_field, hide_in_words

Path = tuple[str, ...]
_NULL = object()
"""A null that a task gets as a value. In any other field, null is the same as leaving the field out."""
_FIELDS_WITH_VALUES = frozenset({"params", "kwargs", "forEach", "onlyIf", "args", "json"})
"""The fields in which a null is such a value."""


class FieldChange(TypedDict):
    """A field that differs; null if it is not set. Passwords and the secret parts of `notify` are shown as ***."""

    field: str
    old: Any
    new: Any


def changed_fields(old: Mapping[str, Any], new: Mapping[str, Any]) -> list[FieldChange]:
    """Return each field that differs. Its two values are equal if only a hidden part differs."""
    before = dict(_leaves(old))
    after = dict(_leaves(new))
    paths = [path for path in after | before if _differs(before.get(path), after.get(path))]
    if not paths:
        return []
    masked_before = dict(_leaves(hide_urls(hide_headers(old))))
    masked_after = dict(_leaves(hide_urls(hide_headers(new))))
    changes: list[FieldChange] = []
    for path in paths:
        old_value = _mask_value(path, masked_before.get(path))
        new_value = _mask_value(path, masked_after.get(path))
        changes.append({"field": ".".join(path), "old": old_value, "new": new_value})
    return changes


def _differs(old: Any, new: Any) -> bool:
    # For Python, True equals 1.
    return bool(old != new) or isinstance(old, bool) != isinstance(new, bool)


def _leaves(value: Any, path: Path = ()) -> Iterator[tuple[Path, Any]]:
    """Yield the path and value of each innermost field. A list without mappings counts as one value."""
    if isinstance(value, list) and any(isinstance(item, Mapping) for item in value):
        value = {str(index): item for index, item in enumerate(value)}
    if isinstance(value, Mapping) and (value or not path):
        for name, child in value.items():
            yield from _leaves(child, (*path, name))
    elif value is None and _FIELDS_WITH_VALUES.intersection(path):
        yield path, _NULL
    else:
        yield path, value


def _mask_value(path: Path, value: Any) -> Any:
    """Return the value to show for a field, without passwords.

    Diffs end up in the logs of CI systems, which more people can read than the server's jobs.
    """
    if value is _NULL:
        return "null"
    if isinstance(value, list) and path[-1:] == ("content",) and all(isinstance(word, str) for word in value):
        return hide_in_words(value)
    if isinstance(value, list):
        return [_mask_value(path, item) for item in value]
    if isinstance(value, float) and value.is_integer():
        return int(value)
    return hide_in_field(path, value) if isinstance(value, str) else value
