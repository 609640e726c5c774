"""Derives how a field of a task is stored from the field's declaration."""

from dataclasses import fields
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin, is_typeddict

from pydantic.fields import FieldInfo

from common.domain.result import Result
from common.domain.task import Task

_RESERVED_NAMES = {
    "id",
    "key",
    "history",
    "digest",
    "returned",
    *(field.name for field in (*fields(Task), *fields(Result))),
}
"""A task's state is in the same hash as its fields, and scripts/lib/new_task.lua adds the first three."""


def stored_type(name: str, field: FieldInfo) -> type:
    """Return the type of a field's values besides None; `object` if they have several.

    Raises TypeError for a field that the store would not give back as it was submitted.
    """
    types = _types_of(field.annotation)
    if name in _RESERVED_NAMES:
        raise TypeError(f"{name}: the state of a task has this name already; choose another")
    if not types <= {NoneType, str, int, float, bool, list, dict, Any}:
        raise TypeError(f"{name}: the field of a task must be a text, number, bool, list or dict")
    would_lose_none = NoneType in types and field.default is not None
    would_lose_empty_text = field.annotation is str and field.default
    if would_lose_none or would_lose_empty_text:
        raise TypeError(f"{name}: None and '' are not stored, so a field that takes one needs it as its default")
    first, *others = types - {NoneType}
    if others:
        return object
    return first


def _types_of(annotation: Any) -> set[type]:
    origin = get_origin(annotation)
    parts = get_args(annotation)
    if origin in (Union, UnionType):
        return set[type]().union(*map(_types_of, parts))
    if origin is Literal:
        return set(map(type, parts))
    if origin is Annotated:
        return _types_of(parts[0])
    if is_typeddict(annotation):
        return {dict}
    return {origin or annotation}
