"""A faster `__init__` for the frozen dataclasses of which each task needs several."""

from dataclasses import MISSING, fields
from functools import update_wrapper
from typing import Any, TypeVar

T = TypeVar("T")

_INIT = """
def __init__(self, {names}):
    if self.__class__ is not _frozen:
        return _usual(self, {names})
    _set(self, "__class__", _unfrozen)
    {assignments}
    self.__class__ = _frozen
"""


def quickly_made(frozen: type[T]) -> type[T]:
    """Give a frozen dataclass with slots a faster `__init__`: three times as fast with ten fields.

    The usual one calls `object.__setattr__` for each field. This one assigns them while the object has an unfrozen
    class with the same slots. Raises TypeError for a class that needs more than assignments.
    """
    known = fields(frozen)  # type: ignore[arg-type]
    if hasattr(frozen, "__post_init__") or any(
        one.kw_only or not one.init or one.default_factory is not MISSING for one in known
    ):
        raise TypeError(f"{frozen.__name__} needs the usual __init__")
    names = [one.name for one in known]
    unfrozen = type(f"Unfrozen{frozen.__name__}", (), {"__slots__": names})
    usual = frozen.__init__
    found: dict[str, Any] = {"_frozen": frozen, "_unfrozen": unfrozen, "_usual": usual, "_set": object.__setattr__}
    assignments = "; ".join(f"self.{name} = {name}" for name in names)
    # Like the module dataclasses itself.
    exec(_INIT.format(names=", ".join(names), assignments=assignments), found)  # noqa: S102
    found["__init__"].__defaults__ = usual.__defaults__
    frozen.__init__ = update_wrapper(found["__init__"], usual)  # type: ignore[method-assign]
    return frozen
