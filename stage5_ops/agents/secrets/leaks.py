"""LeakFinder: notices the secrets of a task in the files that it leaves."""

from functools import cached_property

from common.domain.result import Result
from common.features.stage5.run_warnings import SECRET_IN_ARTIFACT
from common.features.stage5.secret_values import SecretValues
from stage5_ops.access.secrets.forms import printed_forms
from stage5_ops.agents.secrets.patterns import CONTEXT, Patterns

_MOST_NAMED = 5
_STEP = 65_536
"""So many bytes are searched at once, which limits the memory for a file that is full of secrets."""


class LeakFinder:
    """For the files of one attempt, one after the other."""

    def __init__(self, values: SecretValues) -> None:
        self._values = values
        self._found: list[str] = []
        self._path, self._end = "", b""

    def read(self, path: str, data: bytes) -> None:
        """Search the next bytes of a file, and its name."""
        if not self._values:
            return
        if path != self._path:
            self._path, self._end = path, path.encode() + b"\0"
        for at in range(0, len(data), _STEP):
            if path in self._found[-1:]:
                return
            text = self._end + data[at : at + _STEP]
            spans, unfinished = self._patterns.scan(text)
            self._end = text[max(0, unfinished - CONTEXT) :]
            if spans:
                self._found.append(path)

    def warn(self, result: Result) -> Result:
        """Add a warning that names the files. The error has it too, because a failed attempt keeps no warnings."""
        if not self._found:
            return result
        more = f" (+{len(self._found) - _MOST_NAMED})" if len(self._found) > _MOST_NAMED else ""
        message = (
            "artifacts contain a secret of this task, and every viewer can download them. Change the secret, and keep "
            f"it out of these files: {', '.join(self._found[:_MOST_NAMED])}{more}"
        )
        return result.with_note(f"warning: {message}").warn(SECRET_IN_ARTIFACT, message)

    @cached_property
    def _patterns(self) -> Patterns:
        return Patterns.of(printed_forms(self._values.values()))
