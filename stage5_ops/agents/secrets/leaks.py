"""LeakFinder: finds the secrets of a task in the files that it leaves, and in their names."""

from functools import cached_property

from common.features.stage5.secret_values import SecretValues
from dts_client.text import encoding_of_parts
from stage5_ops.access.secrets.forms import Forms, encoded, revealing_forms
from stage5_ops.agents.secrets.patterns import CONTEXT, Patterns
from stage5_ops.agents.secrets.results import ResultMasker

_STEP = 65_536
"""So many bytes are searched at once, which limits the memory for a file that is full of secrets."""


class LeakFinder:
    """For the files of one attempt, one after the other."""

    def __init__(self, values: SecretValues) -> None:
        self._values = values
        self._patterns_by_encoding: dict[str, Patterns] = {}
        self._patterns: Patterns | None = None
        self._end = b""

    def masked(self, path: str) -> str:
        """Return a path with *** in place of each secret."""
        return self._masker.text(path) if self._values else path

    def begin_file(self) -> None:
        """Forget the end of the previous file."""
        self._patterns = None
        self._end = b""

    def finds_secret(self, data: bytes) -> bool:
        """Search the next bytes of the file. A secret may have begun in its earlier ones."""
        if not self._values:
            return False
        if self._patterns is None:
            self._patterns = self._patterns_for(encoding_of_parts(data))
        for at in range(0, len(data), _STEP):
            text = self._end + data[at : at + _STEP]
            spans, unfinished = self._patterns.scan(text)
            if spans:
                return True
            self._end = text[max(0, unfinished - CONTEXT) :]
        return False

    def _patterns_for(self, encoding: str) -> Patterns:
        """Return the patterns for UTF-8, and for the encoding that a file's byte order mark names."""
        if encoding not in self._patterns_by_encoding:
            more = encoded(self._forms, encoding) if encoding else ()
            self._patterns_by_encoding[encoding] = Patterns.of(self._forms, more)
        return self._patterns_by_encoding[encoding]

    @cached_property
    def _forms(self) -> Forms:
        return revealing_forms(self._values.values())

    @cached_property
    def _masker(self) -> ResultMasker:
        return ResultMasker(self._forms)
