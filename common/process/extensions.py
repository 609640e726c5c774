"""Loads extensions by name, from entry points of installed packages or import strings in the settings."""

import re
import sys
import traceback
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from importlib.metadata import EntryPoint, entry_points
from pathlib import Path
from typing import Any

from common.domain.errors import BadSetting

_OURS = re.compile(r"common|dts_(client|tools)|stage[1-5]_(mvp|zk|kafka|api|ops)")
_IMPORT_STRING = re.compile(r"[\w.]+:[\w.]+")


def find_extensions(
    kind: str, group: str, settings: Mapping[str, str], installed: Iterable[EntryPoint] | None = None
) -> dict[str, EntryPoint]:
    """Return the extensions in an entry point group by name. Those in `settings` replace installed ones.

    `kind` is their name in error messages, like "executor". Raises BadSetting if an import string is invalid,
    or if two packages offer the same name and the settings don't choose one.
    """
    named = {name: _named(kind, name, text, group) for name, text in settings.items()}
    points = entry_points(group=group) if installed is None else installed
    offered: dict[str, EntryPoint] = {}
    for point in points:
        rival = offered.setdefault(point.name, point)
        if rival.value != point.value and point.name not in named:
            raise BadSetting(
                f"{kind} {point.name}: two installed packages offer it ({rival.value}, {point.value}); "
                "remove one, or name the one you mean in the settings"
            )
    return {**offered, **named}


def load_extension[T](kind: str, point: EntryPoint, make: Callable[[Any], T]) -> T:
    """Load an extension and pass it to `make`. Raises BadSetting with its name for any error."""
    try:
        return make(point.load())
    # Third-party code can raise anything. The user has to change the setting.
    except Exception as error:
        why = f"{type(error).__name__}: {error}"
        if isinstance(error, ModuleNotFoundError) and f"{point.module}.".startswith(f"{error.name}."):
            why += ". Name the module without .py, and run dts in its folder or install it"
        raise BadSetting(f"{kind} {point.name}: {point.value!r} can't be loaded: {why}") from error


def load_part[T](setting: str, text: str, make: Callable[[Any], T]) -> T:
    """Like `load_extension`, for the import string in a setting like DTS_BUS."""
    return load_extension("setting", _named("setting", setting, text, ""), make)


def implementing[T](interface: type, part: T) -> T:
    """Return `part`. Raises TypeError if it lacks methods of this protocol."""
    if missing := [name for name in vars(interface) if name[0] != "_" and not callable(getattr(part, name, None))]:
        raise TypeError(f"it lacks these methods of a {interface.__name__}: {', '.join(missing)}")
    return part


def describe_error(error: BaseException) -> str:
    """Return an error that the caller has caught from an extension, with its file and line."""
    return f"{error!r:.300}{place_of(error)}"


def place_of(error: BaseException) -> str:
    """Return the first line of a traceback inside an extension, like " in mine.py, line 3", or ''."""
    for frame, line in traceback.walk_tb(error.__traceback__):
        package = frame.f_globals.get("__name__", "").partition(".")[0]
        if not _OURS.fullmatch(package) and package not in sys.stdlib_module_names:
            return f" in {Path(frame.f_code.co_filename).name}, line {line}"
    return ""


def _named(kind: str, name: str, text: str, group: str) -> EntryPoint:
    if not _IMPORT_STRING.fullmatch(text):
        raise BadSetting(f'{kind} {name}: {text!r} is not an import string; write "module:attr"')
    # Commands like `dts doctor` must find the same modules as the roles, which search the current folder last.
    with suppress(FileNotFoundError):
        if (here := str(Path.cwd())) not in sys.path:
            sys.path.append(here)
    return EntryPoint(name, text, group)
