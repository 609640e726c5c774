"""Makes the old names of methods, attributes and keyword arguments work. members.py and arguments.py list them."""

from __future__ import annotations

from types import ModuleType

from common.moved.arguments import RENAMED_ARGUMENTS
from common.moved.members import RENAMED_MEMBERS

# The small parent process of an agent loads this: `typing` would be a tenth of its memory.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any


def add_aliases(module: ModuleType) -> None:
    """Add the old names to the classes and functions of a module that has just been loaded."""
    # Arguments come first, so that a method's old name also gets its old keywords.
    for name, new_names in RENAMED_ARGUMENTS.get(module.__name__, {}).items():
        _alias_arguments(module, name, new_names)
    for name, new_names in RENAMED_MEMBERS.get(module.__name__, {}).items():
        _alias_members(getattr(module, name), new_names)


def _alias_arguments(module: ModuleType, qualified_name: str, new_names: dict[str, str]) -> None:
    """Let a function, or a method like `Class.__init__`, accept its old keywords."""
    class_name, _, name = qualified_name.rpartition(".")
    owner = getattr(module, class_name) if class_name else module
    function = getattr(owner, name)
    wrapper = _accept_old_keywords(function, new_names)
    # An override may be stored under the old name of its method already.
    old_names = [other for other, member in vars(owner).items() if member is function]
    for alias in (name, *old_names):
        setattr(owner, alias, wrapper)


def _accept_old_keywords(function: Callable[..., Any], new_names: dict[str, str]) -> Callable[..., Any]:
    def call(*args: Any, **kwargs: Any) -> Any:
        if kwargs:
            for old in new_names.keys() & kwargs.keys():
                kwargs[new_names[old]] = kwargs.pop(old)
        return function(*args, **kwargs)

    # This is `functools.wraps`, which the small parent process of an agent can't afford either.
    for name in ("__module__", "__name__", "__qualname__", "__doc__", "__annotations__"):
        setattr(call, name, getattr(function, name))
    vars(call).update(vars(function), __wrapped__=function)
    return call


def _alias_members(cls: type[Any], new_names: dict[str, str]) -> None:
    """Give a class the old names of its members. A subclass may override a member by either name."""
    for old, new in new_names.items():
        setattr(cls, old, _forwarding_property(new))
    _alias_methods(cls, new_names)

    def init_subclass(subclass: type[Any], /, **options: Any) -> None:
        super(cls, subclass).__init_subclass__(**options)
        for old, new in new_names.items():
            if old in vars(subclass) and new not in vars(subclass):
                setattr(subclass, new, vars(subclass)[old])
        _alias_methods(subclass, new_names)

    cls.__init_subclass__ = classmethod(init_subclass)  # type: ignore[assignment]


def _alias_methods(cls: type[Any], new_names: dict[str, str]) -> None:
    """Store each method under its old name too, also in subclasses.

    A forwarding property would not do: in an override, `super().old_name()` would call that override again.
    """
    for old, new in new_names.items():
        member = vars(cls).get(new)
        if callable(member) or isinstance(member, classmethod | property):
            setattr(cls, old, member)
    for subclass in cls.__subclasses__():
        _alias_methods(subclass, new_names)


def _forwarding_property(name: str) -> property:
    """Return a property that reads and writes the attribute `name`."""
    return property(lambda self: getattr(self, name), lambda self, value: setattr(self, name, value))
