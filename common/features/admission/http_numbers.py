"""Finds the numbers in the JSON of a call that are not sent as written, like +4912345 or 1.10.

It needs a definition as it was read from its file, because a model has only the numbers.
"""

from collections.abc import Iterator, Mapping
from decimal import Decimal
from typing import Any

from common.domain.parsing.coercion import EXTENSION
from common.features.admission.mistake import Mistake, Path
from common.features.stage5.http_call import values_in
from common.text.phrases import phrase
from common.text.syntax.values import UnquotedScalar


def changed_numbers(values: Mapping[str, Any], path: Path = ()) -> Iterator[Mistake]:
    """Yield each number in the calls of a job, schedule or workflow that loses some of its characters."""
    for key, value in values.items():
        holds_anchors = key.startswith(EXTENSION) and path[-1:] != ("tasks",)
        if holds_anchors or not isinstance(value, Mapping):
            continue
        if key == "http" and "url" in value:
            yield from _numbers_in_call(value, (*path, key))
        else:
            yield from changed_numbers(value, (*path, key))


def _numbers_in_call(call: Mapping[str, Any], path: Path) -> Iterator[Mistake]:
    english = 'YAML reads {0} as the number {1}; write `"{0}"` if it is a text, or `{1}` if it is a number'
    for place, value in values_in(call):
        is_json = place[:1] == ("json",) or place[:2] == ("expect", "json")
        if not is_json or not isinstance(value, UnquotedScalar) or type(value.value) not in (int, float):
            continue
        number = Decimal(repr(value.value))
        has_exponent = "e" in value.text.lower()
        if f"{number:f}" != value.text and not has_exponent:
            why = phrase("http.number", english, value.text[:80], f"{number:f}"[:80])
            yield Mistake((*path, *place), value.text, why)
