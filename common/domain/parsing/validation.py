"""What the models of all documents share. Internal."""

from collections.abc import Iterator
from contextlib import contextmanager

from pydantic import ConfigDict
from pydantic.alias_generators import to_camel

DOCUMENT_CONFIG = ConfigDict(
    strict=True,
    extra="forbid",
    frozen=True,
    alias_generator=to_camel,
    validate_by_name=True,
    validate_by_alias=True,
    allow_inf_nan=False,
)
"""Settings of the models: JSON names are camelCase, unknown fields and wrong types are refused."""


class BadField(ValueError):
    """A validator refuses the field at `path`, below the value that it checks. Readers add the path and its line."""

    def __init__(self, path: tuple[str, ...], why: str) -> None:
        super().__init__(why)
        self.path = path


@contextmanager
def checking(*path: str) -> Iterator[None]:
    """Raise BadField with this path instead of a ValueError."""
    try:
        yield
    except ValueError as error:
        raise BadField((*path, *getattr(error, "path", ())), str(error)) from None
