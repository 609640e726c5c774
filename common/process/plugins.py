"""Finds plug-ins: packages that bring a whole feature, named by entry points in the group `dts.plugins`.

Each part of a plug-in has a fixed name, and is optional. A process loads only the parts that it uses; agents and
schedulers load none. CONTRIBUTING.md lists the parts.
"""

from functools import cache, cached_property
from importlib import import_module
from importlib.util import find_spec
from types import ModuleType
from typing import Any, Generic, TypeVar

from common.domain.errors import BadSetting

GROUP = "dts.plugins"
T = TypeVar("T")


@cache
def installed_entry_points() -> Any:
    """Return those of all groups, for `.select(group=…)`. Cached, because it reads every package's metadata."""
    # Imported here, because it takes longer than many commands.
    from importlib.metadata import entry_points

    return entry_points()


@cache
def plugin_packages() -> tuple[str, ...]:
    """Return the import names of all installed plug-ins, by top-level package and name. Imports none of them."""
    entries = sorted(installed_entry_points().select(group=GROUP), key=lambda e: (e.value.partition(".")[0], e.name))
    return tuple(dict.fromkeys(entry.value for entry in entries))


@cache
def plugin_module(package: str, part: str) -> ModuleType | None:
    """Import a module of a plug-in; None if it has no such module. Raises BadSetting if it can't be loaded."""
    name = f"{package}.{part}"
    try:
        return import_module(name) if find_spec(name) else None
    # Third-party code can raise anything.
    except Exception as error:
        why = f"{type(error).__name__}: {error}"
        raise BadSetting(f"plug-in {name} can't be loaded: {why}; repair or uninstall its package") from error


def plugin_modules(part: str) -> list[ModuleType]:
    """Import the module or folder with this name, like `routes`, from each plug-in that has one. Raises BadSetting."""
    return [module for package in plugin_packages() if (module := plugin_module(package, part))]


class Hook(Generic[T]):
    """Internal. An object of stage 5 that lower layers use. The group `dts.hooks` in pyproject.toml lists them all.

    It can't be passed in, because earlier stages and commands work on the data of stage 5, too.
    """

    def __init__(self, name: str) -> None:
        self._name = name

    @cached_property
    def target(self) -> T:
        """The object, which is imported on first use. Raises BadSetting."""
        for entry in installed_entry_points().select(group="dts.hooks", name=self._name):
            target: T = entry.load()
            return target
        raise BadSetting(f"the part {self._name!r} of stage 5 is not installed; install dts again")
