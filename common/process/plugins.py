"""Finds plug-ins: packages that bring a whole feature, named by entry points in the group `dts.plugins`.

Each part of a plug-in has a fixed name, and is optional. A process loads only the parts that it uses; agents load
none, and schedulers only those for schedules with a job or a calendar. CONTRIBUTING.md lists the parts.
"""

from functools import cache
from importlib import import_module
from importlib.util import find_spec
from types import ModuleType
from typing import Any

from common.domain.errors import BadSetting

GROUP = "dts.plugins"


@cache
def installed_entry_points() -> Any:
    """Return those of all groups, for `.select(group=…)`. Cached, because it reads every package's metadata."""
    # Imported here, because it takes longer than many commands.
    from importlib.metadata import entry_points

    return entry_points()


@cache
def plugin_packages() -> tuple[str, ...]:
    """Return the import names of all installed plug-ins, sorted. Imports none of them."""
    return tuple(sorted({entry.value for entry in installed_entry_points().select(group=GROUP)}))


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
