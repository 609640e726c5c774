"""Replaces objects, such as the module `threading`, in all modules of dts, and restores them afterwards.

So the code of the roles is the same in a simulation, and does not know that it is simulated.
"""

import dataclasses
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from types import CellType, FunctionType, ModuleType
from typing import Any

PACKAGES = ("common", "dts_client", "dts_tools.doctor", "stage")
"""How the names of the modules begin whose code runs in a simulation."""


@contextmanager
def patched(parts: Mapping[Any, Any]) -> Iterator[None]:
    """Replace these objects during the `with` block. `parts`: object -> its replacement.

    It changes global names of modules, default values of arguments and fields, and base classes. Use it once at a time
    in a process, and don't use dts in other threads meanwhile.
    """
    by_id = {id(real): (real, other) for real, other in parts.items()}
    undo: list[tuple[Any, str, Any]] = []

    def change(owner: Any, name: str, value: Any) -> None:
        undo.append((owner, name, getattr(owner, name)))
        setattr(owner, name, value)

    def other(value: Any) -> Any:
        found = by_id.get(id(value))
        return found[1] if found else value

    try:
        for module in list(_modules()):
            for name, value in list(vars(module).items()):
                if id(value) in by_id:
                    change(module, name, other(value))
                elif isinstance(value, type) and value.__module__ == module.__name__:
                    _change_class(value, other, change)
        yield
    finally:
        for owner, name, value in reversed(undo):
            setattr(owner, name, value)


def _modules() -> Iterator[ModuleType]:
    for name, module in sorted(sys.modules.items()):
        if name.startswith(PACKAGES) and isinstance(module, ModuleType):
            yield module


def _change_class(kind: type, other: Any, change: Any) -> None:
    bases = tuple(map(other, kind.__bases__))
    if bases != kind.__bases__:
        change(kind, "__bases__", bases)
    begin = vars(kind).get("__init__")
    if not isinstance(begin, FunctionType):
        return
    if begin.__defaults__ and (defaults := tuple(map(other, begin.__defaults__))) != begin.__defaults__:
        change(begin, "__defaults__", defaults)
    if begin.__kwdefaults__:
        named = {name: other(value) for name, value in begin.__kwdefaults__.items()}
        if named != begin.__kwdefaults__:
            change(begin, "__kwdefaults__", named)
    if dataclasses.is_dataclass(kind):
        # If a function creates a field's default, `__init__` has that function in a cell.
        for cell in begin.__closure__ or ():
            _change_cell(cell, other, change)


def _change_cell(cell: CellType, other: Any, change: Any) -> None:
    try:
        value = cell.cell_contents
    except ValueError:
        return
    if other(value) is not value:
        change(cell, "cell_contents", other(value))
