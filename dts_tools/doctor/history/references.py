"""The checker's own reading of references, so that a mistake in the code that resolves them can't hide."""

import json
from typing import Any

from common.features.stage5.flows.shared_values import PLACEHOLDER

ITEM = "item"
NOTHING = object()
"""Stands for a value that does not exist."""


def is_reference(written: object) -> bool:
    """Return whether a value of a step is a reference, and not a constant."""
    return isinstance(written, dict) and ("task" in written or "from" in written)


def as_text(value: object) -> str:
    """Return a value as an environment variable has it."""
    if isinstance(value, str):
        return value
    return "" if value is None else json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def pointed_at(pointer: str, value: Any, gaps: Any = "") -> tuple[Any, Any]:
    """Return a part of a value with its gaps. A part that is missing, failed or was skipped is NOTHING."""
    for key in (part.replace("~1", "/").replace("~0", "~") for part in pointer.split("/")[1:]):
        parts = {str(at): part for at, part in enumerate(value)} if isinstance(value, list) else value
        value = parts.get(key, NOTHING) if isinstance(parts, dict) else NOTHING
        gaps = gaps.get(key, "") if isinstance(gaps, dict) else gaps
    return NOTHING if gaps in ("skipped", "failed") else value, gaps


def shows_mask(value: Any, gaps: Any) -> bool:
    """Return whether a value has a masked secret."""
    return '"masked"' in json.dumps(gaps).replace('"masked":', "") and "***" in repr(value)


def with_elements(arguments: dict[str, Any], name: str) -> dict[str, Any]:
    """Return the arguments of a task. For a `name` like sizes.2, they also have that element of their list."""
    whole, _, number = name.partition(".")
    if not number or whole not in arguments:
        return arguments
    # A shared list is a placeholder, which then stands for each element.
    given = arguments[whole]
    return arguments | {name: pointed_at(f"/{number}", given)[0] if given != PLACEHOLDER else given}
