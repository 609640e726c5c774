"""Finds the *** of a definition that was copied from what a viewer sees, so that it replaces no password."""

from collections.abc import Iterator

from common.domain.task import TaskSpec
from common.features.admission.mistake import Mistake, Path, unless_ignored
from common.features.stage5.http_call import values_in
from common.text.passwords import HIDDEN, is_hidden_in_field
from common.text.phrases import phrase
from common.text.syntax.ignores import Kind

FIELDS_WITH_PASSWORDS = ("content", "env", "http")
"""The fields of a task in which viewers get *** for passwords."""


def hidden_values(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    """Yield each text of the task that has *** in place of a password."""
    english = (
        "it has *** in place of a password, as viewers see it. Write the value again, or read the definition with an "
        "operator's token"
    )
    for place in _hidden_places(task):
        mistake = Mistake((*path, *place), HIDDEN, phrase("job.hidden-password", english))
        # A script may print such a text on purpose.
        yield from unless_ignored(task, Kind.PLAIN_TEXT, mistake) if place[0] == "content" else [mistake]


def _hidden_places(task: TaskSpec) -> Iterator[Path]:
    for field in FIELDS_WITH_PASSWORDS:
        for place, text in values_in(getattr(task, field), (field,)):
            if isinstance(text, str) and HIDDEN in text and is_hidden_in_field(place, text):
                yield place
