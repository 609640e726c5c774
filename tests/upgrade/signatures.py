"""The records of released positional arguments and of the names of OpenAPI schemas.

For a release, run `python -m tests.upgrade.signatures`. It adds the names that are new, and changes no line.
"""

import inspect
import pkgutil
from collections.abc import Callable, Iterator, Mapping
from enum import Enum
from importlib import import_module
from pathlib import Path
from types import ModuleType

from pydantic import BaseModel

from stage4_api.api.app import ROUTES
from stage4_api.api.openapi import openapi

ARGUMENTS = Path(__file__).with_name("released_arguments.txt")
SCHEMAS = Path(__file__).with_name("released_schemas.txt")
OFFERED = (
    "dts_client",
    *(f"common.{name}" for name in ("client", "clock", "contracts", "domain", "settings", "strategies")),
    *(f"common.executors.{name}" for name in ("call", "context", "lookup", "python_script", "shell")),
)


def read(record: Path) -> dict[str, list[str]]:
    """Return the first word of each line, with the words after it."""
    return {name: words for name, *words in map(str.split, record.read_text().splitlines())}


def schemas() -> list[str]:
    return list(openapi(ROUTES, tokens=True)["components"]["schemas"])


def positional(function: Callable[..., object]) -> list[str]:
    """Return the names of the arguments that a caller can pass by position."""
    try:
        parameters = inspect.signature(function).parameters
    except ValueError:  # a class with a built-in constructor
        return []
    return [name for name, found in parameters.items() if found.kind < found.VAR_POSITIONAL and name != "self"]


def _modules(name: str) -> Iterator[ModuleType]:
    yield (module := import_module(name))
    for child in pkgutil.iter_modules(getattr(module, "__path__", ()), f"{module.__name__}."):
        # Django is optional, and determines the arguments of its backends.
        if child.name != "dts_client.django":
            yield from _modules(child.name)


def _offered(owner: object, module: str, prefix: str) -> Iterator[tuple[str, list[str]]]:
    """Yield the public functions, classes and methods of a module or class, with their positional arguments."""
    for name in list(vars(owner)):
        value = None if name.startswith("_") and name != "__call__" else getattr(owner, name, None)
        if not callable(value) or getattr(value, "__module__", "") != module or _is_internal(value):
            continue
        if isinstance(value, type):
            yield from _offered(value, module, f"{prefix}{name}.")
            # Their constructors vary with the versions of Python and pydantic.
            if issubclass(value, Enum | BaseModel):
                continue
        if arguments := positional(value):
            yield prefix + name, arguments


def _is_internal(value: object) -> bool:
    return "Internal" in (value.__doc__ or "")


def _add(record: Path, names: Mapping[str, list[str]]) -> None:
    merged = {**names, **read(record)}
    record.write_text("".join(" ".join([name, *merged[name]]) + "\n" for name in sorted(merged)))


def main() -> None:
    _add(SCHEMAS, {name: [] for name in schemas()})
    for package in OFFERED:
        for module in _modules(package):
            if not _is_internal(module):
                _add(ARGUMENTS, dict(_offered(module, module.__name__, f"{module.__name__}:")))


if __name__ == "__main__":
    main()
