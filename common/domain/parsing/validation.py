"""What the models of all documents share.

A step is a task in a workflow. A Spelling is the way to write something in dts, as an error message suggests it.
"""

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from difflib import SequenceMatcher, get_close_matches

from pydantic import ConfigDict
from pydantic.alias_generators import to_camel

from common.text.phrases import phrase
from dts_client.field_names import SIMILAR, Spelling, bare_name, is_foreign, spellings_for

DOCUMENT_CONFIG = ConfigDict(
    strict=True,
    extra="forbid",
    frozen=True,
    alias_generator=to_camel,
    validate_by_name=True,
    validate_by_alias=True,
    allow_inf_nan=False,
    defer_build=True,
)
"""Settings of the models: JSON names are camelCase, unknown fields and wrong types are refused.

A validator is built at its first use, because each process needs only some of them.
"""
OF_GROUPS = {"atOnce": "onEach/forEach/shards", "stopAfter": "onEach/forEach/shards", "requireAll": "onEach"}
"""Fields that a step can have only beside one of these others."""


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


def spelling_among(name: str, value: object, known: Collection[str]) -> Spelling | None:
    """Return how to write the unknown field `name` with one of the `known` fields, or None if none of them fits.

    A known field fits if it does the same as `name` does in other tools, or if it is another spelling of `name`.
    """
    same_name = [Spelling(field) for field in known if bare_name(field) == bare_name(name)]
    for spelling in (*spellings_for(name, value), *same_name):
        if spelling.field in known:
            return spelling
    return None


def similar_fields(name: str, known: list[str]) -> list[str]:
    """Return the fields that may be meant, best first. In a tie, the earlier one wins: `retries` before `returns`."""
    if spelling := spelling_among(name, "", known):
        return [spelling.field]
    # A field of another tool is not a typing error, so a field that only looks similar would be bad advice.
    if is_foreign(name):
        return []

    def rank(field: str) -> tuple[float, int]:
        similarity = SequenceMatcher(None, field, name).ratio()
        return -similarity, known.index(field)

    return sorted(get_close_matches(name, known, cutoff=SIMILAR), key=rank)


def in_step(spelling: Spelling) -> str:
    """Return the end of an error message, for a field that only the tasks of workflows have."""
    if groups := OF_GROUPS.get(spelling.field):
        return phrase("document.of-group", "; write {} in a task of a workflow that has {}", str(spelling), groups)
    return phrase("document.of-step", "; write {} in a task of a workflow", str(spelling))
