"""Parameters like `sizes.0` and `sizes.1`, which a function gets as one list `sizes`.

Each element is an ordinary entry of `params`, so all rules for references apply to it.
"""

from collections.abc import Mapping
from typing import Any

MAX_PARAMS = 1000
"""The most entries in the `params` of a step."""


def is_element(name: str) -> bool:
    """Return whether a parameter is an element of a list."""
    return name.partition(".")[2].isdecimal()


def argument_of(name: str) -> str:
    """Return the keyword by which the function gets a parameter."""
    return name.partition(".")[0] if is_element(name) else name


def joined(values: Mapping[str, Any]) -> dict[str, Any]:
    """Return these parameters with a list in place of its elements."""
    arguments = {name: value for name, value in values.items() if not is_element(name)}
    for name in sorted(filter(is_element, values), key=lambda name: (len(name), name)):
        arguments.setdefault(argument_of(name), []).append(values[name])
    return arguments
