"""The one rule for mistakes: a write that brings one is refused, unless it changes nothing.

Models accept these mistakes, because stored definitions must still open and run.
"""

from collections.abc import Iterable, Mapping
from itertools import islice
from typing import Any

from common.domain.errors import Rejected
from common.features.admission.mistake import MOST, Advice, Mistake
from common.text.phrases import in_sequence


def refused(findings: Iterable[Mistake]) -> list[Mistake]:
    """Return the first mistakes among the findings, without the advice."""
    mistakes = (finding for finding in findings if not isinstance(finding, Advice))
    return list(dict.fromkeys(islice(mistakes, MOST)))


def refuse(findings: Iterable[Mistake], error: type[Rejected]) -> None:
    """Raise the error with the messages of the mistakes among the findings, if there are any."""
    if mistakes := refused(findings):
        raise error(in_sequence(dict.fromkeys(mistake.message for mistake in mistakes)))


def is_change(stored: Mapping[str, Any], new: Mapping[str, Any]) -> bool:
    """Return whether the document of a job or schedule differs from the stored one by more than a pause."""
    return _without_pause(stored) != _without_pause(new)


def _without_pause(document: Mapping[str, Any]) -> dict[str, Any]:
    fields = {name: value for name, value in document.items() if name != "paused"}
    if fields.get("schedule"):
        fields["schedule"] = _without_pause(fields["schedule"])
    return fields
