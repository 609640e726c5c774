"""LeakFinder: finds the secrets of a task in the files that it leaves, and in their names."""

from functools import cached_property

from common.features.stage5.secret_values import SecretValues
from stage5_ops.access.secrets.forms import Forms, revealing_forms
from stage5_ops.agents.secrets.patterns import CONTEXT, Patterns
from stage5_ops.agents.secrets.results import ResultMasker

_STEP = 65_536
"""So many bytes are searched at once, which limits the memory for a file that is full of secrets."""


class LeakFinder:
    """For the files of one attempt, one after the other."""

    def __init__(self, values: SecretValues) -> None:
        self._values = values
        self._end = b""

    def masked(self, path: str) -> str:
        """Return a path with *** in place of each secret."""
        return self._masker.text(path) if self._values else path

    def begin_file(self) -> None:
        """Forget the end of the previous file."""
        self._end = b""

    def finds_secret(self, data: bytes) -> bool:
        """Search the next bytes of the file. A secret may have begun in its earlier ones."""
        if not self._values:
            return False
        for at in range(0, len(data), _STEP):
            text = self._end + data[at : at + _STEP]
            spans, unfinished = self._patterns.scan(text)
            if spans:
                return True
            self._end = text[max(0, unfinished - CONTEXT) :]
        return False

    @cached_property
    def _forms(self) -> Forms:
        return revealing_forms(self._values.values())

    @cached_property
    def _patterns(self) -> Patterns:
        return Patterns.of(self._forms)

    @cached_property
    def _masker(self) -> ResultMasker:
        return ResultMasker(self._forms)
