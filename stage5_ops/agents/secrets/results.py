"""ResultMasker: replaces secrets in the error, the exception and the returned value of an attempt."""

import json
import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import astuple, replace
from functools import cached_property
from itertools import islice
from typing import Any

from common.domain.result import Result
from common.features.stage5.secret_values import MASKED
from common.text.formatting import compact_json
from dts_client.encoding import decode
from dts_client.marks import MARK, kind_of
from dts_client.status import Raised
from stage5_ops.agents.secrets.patterns import Patterns, Span
from stage5_ops.base.gaps import MASK, encode_gaps, masked_gaps

_CUT = re.compile(rb" ?\.\.\. ?")
"""Replaces the middle or the end of a long error."""
_MOST_CUTS = 100
_SHORTEST_PIECE = 3
"""Fewer bytes beside a cut are probably not part of a secret."""


class ResultMasker:
    """`forms` are the texts to mask. For one thread."""

    def __init__(self, forms: Collection[str]) -> None:
        self._forms = forms

    def result(self, result: Result) -> Result:
        """Return the result without secrets."""
        error = self.error(str(result.error)) if result.error else ""
        warnings = tuple(replace(warning, message=self.error(warning.message)) for warning in result.warnings)
        returned = result.returned_json and self._json(result.returned_json)
        exception = result.exception and Raised(*map(self.error, astuple(result.exception)))
        if gaps := masked_gaps(result.returned_json, returned):
            # Lines were masked once before they were split.
            result = replace(result, gaps_json=encode_gaps(MASKED) if result.gaps_json else gaps)
        return replace(result, error=error, returned_json=returned, warnings=warnings, exception=exception)

    def error(self, text: str) -> str:
        """Mask an error, including what is left of a secret where the error was shortened."""
        data = _bytes(text)
        return _masked(
            data, [*self._patterns.scan(data)[0], *self._patterns.beginnings(data), *self._beside_cuts(data)]
        )

    @cached_property
    def _patterns(self) -> Patterns:
        return Patterns.of(self._forms)

    @cached_property
    def _reversed(self) -> Patterns:
        return Patterns(_bytes(form)[::-1] for form in self._forms)

    def _beside_cuts(self, data: bytes) -> Iterator[Span]:
        for cut in islice(_CUT.finditer(data), _MOST_CUTS):
            _, start = self._patterns.scan(data[: cut.start()])
            _, from_end = self._reversed.scan(data[cut.end() :][::-1])
            pieces = (start, cut.start()), (cut.end(), len(data) - from_end)
            yield from (piece for piece in pieces if piece[1] - piece[0] >= _SHORTEST_PIECE)

    def text(self, text: str) -> str:
        """Mask a whole text."""
        data = _bytes(text)
        return _masked(data, self._patterns.scan(data)[0])

    def _json(self, text: str) -> str:
        # One search spares most values a search of each part.
        if self.text(text) == text and "\\" not in text and MARK not in text:
            return text
        try:
            value = json.loads(text)
        except ValueError:
            return json.dumps(self.text(text))
        masked = self._value(value)
        return text if masked == value else compact_json(masked)

    def _value(self, value: Any) -> Any:
        if isinstance(value, str):
            return self.text(value)
        if kind_of(value) == "bytes" and self._has_secret(value):
            # All of it, because later steps must see the mask.
            return {**value, "value": MASK}
        # A number can be a secret, and so can a whole object, if the secret is JSON. Its parts come first.
        if isinstance(value, list):
            value = [self._value(item) for item in value]
        elif isinstance(value, dict):
            value = self._object(value)
        text = compact_json(value)
        return value if self.text(text) == text else MASK

    def _has_secret(self, mark: dict[str, Any]) -> bool:
        try:
            return bool(self._patterns.scan(decode(mark))[0])
        except ValueError:
            return False

    def _object(self, value: dict[str, Any]) -> dict[str, Any]:
        masked: dict[str, Any] = {}
        for key, item in value.items():
            name = self.text(key)
            # Keys that differed only in their secrets must not replace each other.
            while name != key and (name in masked or name in value):
                name += "*"
            masked[name] = self._value(item)
        return masked


def _bytes(text: str) -> bytes:
    return text.encode(errors="replace")


def _masked(data: bytes, spans: Iterable[Span]) -> str:
    parts, end = [], 0
    for start, stop in sorted(spans):
        if start >= end:
            parts += [data[end:start], MASK.encode()]
        end = max(end, stop)
    # A piece may end inside a character.
    return b"".join([*parts, data[end:]]).decode(errors="ignore")
