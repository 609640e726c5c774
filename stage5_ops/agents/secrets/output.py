"""MaskedOutput: replaces secrets in a task's output with ***, however the output is split into writes."""

import codecs
from collections.abc import Collection, Iterable

from common.contracts import Output
from dts_client.text import encoding_of_parts
from stage5_ops.access.secrets.forms import encoded
from stage5_ops.agents.secrets.patterns import CONTEXT, Patterns, Span
from stage5_ops.base.gaps import MASK

_BYTE_ORDER_MARKS = (codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE, codecs.BOM_UTF16_BE)
"""The little-endian mark of UTF-16 is the beginning of that of UTF-32."""


class MaskedOutput:
    """See common.contracts.Output. It holds back only bytes that could begin a secret; `flush` writes them at the end.

    `forms` are the texts to mask. `encoding` is the task's `outputEncoding`; '' means the output's byte order mark,
    or else UTF-8.
    """

    def __init__(self, output: Output, forms: Collection[str], encoding: str = "") -> None:
        self._output, self._forms, self._encoding = output, forms, encoding
        self._patterns: Patterns | None = None
        self._mask = self._held = b""
        self._written = 0
        """How many of the held bytes are written already. They are kept because a piece may begin in them."""
        self._covered = 0
        """Where in the held bytes the last mask that was written ends."""
        self.has_masked = False

    def write(self, data: bytes) -> None:
        data = self._held + data
        if self._patterns is None and _may_become_mark(data):
            self._held = data
            return
        spans, unfinished = self._patterns_for(data).scan(data)
        # Later ones are found again with the next write, when it is known what they overlap.
        self._pass_on(data, [span for span in spans if span[0] < unfinished], unfinished)

    def flush(self) -> None:
        """Write what was held back. Call it when the task has ended."""
        if len(data := self._held) > self._written:
            self._pass_on(data, self._patterns_for(data).scan(data)[0], len(data))

    def _pass_on(self, data: bytes, spans: Iterable[Span], until: int) -> None:
        parts, written, covered = [], self._written, self._covered
        for start, stop in spans:
            if stop > written:
                if start >= covered or covered < written:
                    parts += [data[written:start], self._mask]
                    self.has_masked = True
                written = covered = stop
        parts.append(data[written:until])
        kept = max(0, until - CONTEXT)
        self._held, self._written, self._covered = data[kept:], max(written, until) - kept, covered - kept
        if masked := b"".join(parts):
            self._output.write(masked)

    def _patterns_for(self, first: bytes) -> Patterns:
        """Return the patterns. The first bytes of the output decide on their byte order."""
        if self._patterns is None:
            encoding = encoding_of_parts(first, self._encoding) or "utf-8"
            # The task got its values in UTF-8, and may print them unchanged.
            self._patterns = Patterns.of(self._forms, encoded(self._forms, encoding))
            (self._mask,) = encoded([MASK], encoding)
        return self._patterns


def _may_become_mark(first: bytes) -> bool:
    """Return whether the first bytes of an output end within a byte order mark."""
    return any(mark[:-1].startswith(first) for mark in _BYTE_ORDER_MARKS)
