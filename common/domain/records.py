"""Creates frozen dataclasses with many fields quickly, where that is done for every task."""

from typing import Any


def from_values[R](record_class: type[R], values: dict[str, Any]) -> R:
    """Return an instance with these values, by field name. The other fields have their defaults, which cost nothing.

    The usual `__init__` makes a call for each field, so every task would pay for the fields of every feature.
    The class must have no slots, no `default_factory` and no `__post_init__`. The dict is not copied.
    """
    record = object.__new__(record_class)
    # Python looks for a missing attribute in the class, where a dataclass without slots keeps its defaults.
    object.__setattr__(record, "__dict__", values)
    return record
