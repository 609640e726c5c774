"""Finds the function that a decorator without `functools.wraps` has replaced."""

import sys
from contextlib import suppress
from functools import partial
from inspect import getattr_static
from types import FunctionType, MethodType

_MAX_OBJECTS = 200


def hidden_function(wrapper: object) -> str:
    """Return the name of the function whose place in its module `wrapper` has taken, or ''."""
    if isinstance(wrapper, MethodType) and isinstance(wrapper.__self__, type):
        wrapper = wrapper.__func__
    for inner in _reachable(wrapper):
        if isinstance(inner, FunctionType) and inner.__qualname__ != getattr(wrapper, "__qualname__", ""):
            found: object = sys.modules.get(inner.__module__)
            for part in inner.__qualname__.split("."):
                found = getattr_static(found, part, None)
            if found is not inner and any(layer is wrapper for layer in _reachable(found)):
                return inner.__qualname__
    return ""


def _reachable(outer: object) -> list[object]:
    """Return an object and the callables that it holds, also through each other."""
    found = [outer]
    for holder in found:
        new = [held for held in _held_by(holder) if callable(held) and not any(held is known for known in found)]
        found += new[: _MAX_OBJECTS - len(found)]
    return found


def _held_by(holder: object) -> list[object]:
    if isinstance(holder, type):
        return []
    if isinstance(holder, classmethod | staticmethod):
        return [holder.__func__]
    if isinstance(holder, MethodType):
        return list(getattr(holder.__self__, "__dict__", {}).values())
    held = list(getattr(holder, "__dict__", {}).values())
    held += [getattr(holder, slot, None) for slot in getattr(type(holder), "__slots__", ())]
    if isinstance(holder, partial):
        held += [holder.func, *holder.args, *holder.keywords.values()]
    if isinstance(holder, FunctionType):
        held += [*(holder.__defaults__ or ()), *(holder.__kwdefaults__ or {}).values()]
        for cell in holder.__closure__ or ():
            # A cell is empty until its variable is assigned.
            with suppress(ValueError):
                held.append(cell.cell_contents)
    return held
