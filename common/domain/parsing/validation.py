"""What the models of all documents share. Internal."""

from collections.abc import Iterator
from contextlib import contextmanager
from difflib import SequenceMatcher, get_close_matches

from pydantic import ConfigDict
from pydantic.alias_generators import to_camel

from dts_client.field_names import SIMILAR, bare_name, fields_for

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


def similar_fields(name: str, known: list[str]) -> list[str]:
    """Return the fields that may be meant, best first. In a tie, the earlier one wins: `retries` before `returns`."""
    if ours := fields_for(name):
        return [field for field in ours if field in known]
    same = [field for field in known if bare_name(field) == bare_name(name)]
    near = same or get_close_matches(name, known, cutoff=SIMILAR)
    return sorted(near, key=lambda field: (-SequenceMatcher(None, field, name).ratio(), known.index(field)))
