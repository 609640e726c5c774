"""Checks and encodes the values that a step gets."""

from enum import Enum
from typing import Any

from dts_client.encoding import encode
from dts_client.hints import Hint, is_named_tuple, is_pydantic
from dts_client.marks import MARK


def other_class(returns: Hint, takes: Hint, depth: int = 3) -> str:
    """Name both classes if a result would be rebuilt as another class of the application; otherwise return ''."""
    sent, wanted = ([kind for kind in hint.classes() if _is_rebuilt(kind)] for hint in (returns, takes))
    if wanted and (others := [kind for kind in sent if not any(issubclass(kind, to) for to in wanted)]):
        return f"{others[0].__name__}, but the annotation is {' | '.join(kind.__name__ for kind in wanted)}"
    return other_class(returns.item(0), takes.item(0), depth - 1) if depth and list in returns.classes() else ""


def _is_rebuilt(kind: type) -> bool:
    return hasattr(kind, "__dataclass_fields__") or is_pydantic(kind) or is_named_tuple(kind) or issubclass(kind, Enum)


def as_constant(value: object) -> object:
    """Return a value as JSON that the server does not read as a reference."""
    sent: Any = encode(value)
    if looks_like_reference(sent):
        return {MARK: "dict", "value": list(map(list, sent.items()))}
    return sent


def looks_like_reference(value: object) -> bool:
    """Return whether the server could take this JSON for a reference to a step or a parameter."""
    return isinstance(value, dict) and not value.keys().isdisjoint(("task", "from"))
