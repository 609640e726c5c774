"""SecretValues: the values of a task's secrets, on their way from the start gate to the task."""

from collections.abc import Iterator, Mapping
from typing import NoReturn, Self

GRANTED = "secretValues"
"""The field in which the start gate adds them to its copy of the task's hash, as JSON. It is never stored."""
MASKED = "masked"
"""In the field `gaps`, it marks a part of a returned value in which *** has replaced a secret."""
ATTEMPT_TOKEN = "dts:token"  # noqa: S105
"""The name under which they have the token of an attempt with `submits`. No secret can have this name."""


class SecretValues(Mapping[str, str]):
    """The name of a secret -> its value. It prints only the names, and can't be pickled or written as JSON."""

    __slots__ = ("_values",)

    def __init__(self, values: Mapping[str, str] | None = None) -> None:
        self._values = dict(values or {})

    def __getitem__(self, name: str) -> str:
        return self._values[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)

    def __hash__(self) -> int:
        return hash(frozenset(self._values))

    def __repr__(self) -> str:
        return f"SecretValues({', '.join(f'{name}=***' for name in self._values)})"

    def __deepcopy__(self, _: object) -> Self:
        return self

    def __reduce__(self) -> NoReturn:
        raise TypeError("the values of secrets must not be serialised")


NO_SECRETS = SecretValues()
