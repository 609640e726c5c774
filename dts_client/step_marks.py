"""The marks of encoding.py between steps, for the server and the test mode.

Only the results of functions, and the constants that a step lists in `encoded`, have marks. Any other value is escaped
on its way to a function, so that the output of a command is never decoded.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import Any

from dts_client.encoding import encode
from dts_client.list_params import argument_of
from dts_client.marks import has_marks


def escaped(value: Any) -> Any:
    """Return the JSON that is decoded to this plain JSON. They differ only where it looks like a mark."""
    return encode(value) if has_marks(value) else value


def item_names(params: Mapping[str, Any]) -> list[str]:
    """Return the arguments that have the item in a step with `forEach`."""
    return [name for name, to in params.items() if isinstance(to, dict) and to.get("from") == "item"] or ["item"]


def escaped_constants(
    params: Mapping[str, Any], for_each: Any, encoded: Collection[int | str]
) -> tuple[dict[str, Any], Any]:
    """Return `params` and `forEach` as they are written, with the constants escaped that the sender has not encoded."""
    return (
        {name: value if argument_of(name) in encoded else escaped(value) for name, value in params.items()},
        for_each if item_names(params)[0] in encoded else escaped(for_each),
    )


def encoded_with(encoded: Iterable[int | str], values: Mapping[str, Any]) -> list[int | str]:
    """Return the field `encoded` of a task that gets these arguments, in place of any earlier ones."""
    return [*(key for key in encoded if key not in values), *(name for name in values if has_marks(values[name]))]
