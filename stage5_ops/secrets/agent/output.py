"""MaskedOutput: replaces secrets in a task's output with ***, however the output is split into writes. Internal."""

from collections.abc import Collection, Iterable

from common.contracts import Output
from stage5_ops.secrets.agent.forms import encoded
from stage5_ops.secrets.agent.patterns import Patterns, Span

MASK = "***"
_BYTE_ORDER_MARK = "\ufeff"
_WITH_BYTE_ORDER = ("utf-16", "utf-32")


class MaskedOutput:
    """See common.contracts.Output. It holds back only bytes that could begin a secret; `flush` writes them at the end.

    `forms` are the texts to mask. `encoding` is the task's `outputEncoding`; '' means UTF-8.
    """

    def __init__(self, output: Output, forms: Collection[str], encoding: str = "") -> None:
        self._output, self._forms, self._encoding = output, forms, encoding or "utf-8"
        self._patterns: Patterns | None = None
        self._mask = self._held = b""
        self._covered = 0
        """How many of the held bytes belong to a mask that is written already."""

    def write(self, data: bytes) -> None:
        data = self._held + data
        if self._patterns is None and self._byte_order_is_open(data):
            self._held = data
            return
        spans, unfinished = self._patterns_for(data).scan(data)
        # Later ones are found again with the next write, when it is known what they overlap.
        self._pass_on(data, [span for span in spans if span[0] < unfinished], unfinished)

    def flush(self) -> None:
        """Write what was held back. Call it when the task has ended."""
        if data := self._held:
            self._pass_on(data, self._patterns_for(data).scan(data)[0], len(data))

    def _pass_on(self, data: bytes, spans: Iterable[Span], until: int) -> None:
        masked, end = replace_spans(data, spans, self._mask, self._covered)
        masked += data[end:until]
        self._held, self._covered = data[until:], max(0, end - until)
        if masked:
            self._output.write(masked)

    def _byte_order_is_open(self, first: bytes) -> bool:
        if self._encoding not in _WITH_BYTE_ORDER:
            return False
        return _BYTE_ORDER_MARK.encode(f"{self._encoding}-be")[:-1].startswith(first)

    def _patterns_for(self, first: bytes) -> Patterns:
        """Return the patterns. The first bytes of the output decide on their byte order."""
        if self._patterns is None:
            encoding = self._encoding
            if encoding in _WITH_BYTE_ORDER and first.startswith(_BYTE_ORDER_MARK.encode(f"{encoding}-be")):
                encoding += "-be"
            # The task got its values in UTF-8, and may print them unchanged.
            self._patterns = Patterns({form.encode() for form in self._forms} | encoded(self._forms, encoding))
            (self._mask,) = encoded([MASK], encoding)
        return self._patterns


def replace_spans(data: bytes, spans: Iterable[Span], mask: bytes, end: int = 0) -> tuple[bytes, int]:
    """Replace sorted spans with the mask, and overlapping ones with a single mask. Bytes before `end` are masked.

    Returns the result from `end` up to the end of the last span, and that offset in `data`.
    """
    parts = []
    for start, stop in spans:
        if start >= end:
            parts += [data[end:start], mask]
        end = max(end, stop)
    return b"".join(parts), end
