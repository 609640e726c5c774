"""Finds the *** of a definition that was copied from what a viewer sees, so that it replaces no password."""

from bisect import bisect_left
from collections.abc import Iterator

from common.domain.task import TaskSpec
from common.features.admission.mistake import Mistake, Path, unless_ignored
from common.features.stage5.http_call import values_in
from common.text.passwords import HIDDEN, hidden_words, is_hidden_in_field, spans_in_field
from common.text.phrases import phrase
from common.text.syntax.call_variables import VARIABLE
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


def password_variables(content: object, http: object) -> set[str]:
    """Return the variables that a task uses in place of a password, like KEY in `Authorization: Bearer $KEY`."""
    names = set()
    for place, text in (*values_in(content, ("content",)), *values_in(http, ("http",))):
        if isinstance(text, str) and "$" in text:
            filled = VARIABLE.sub(lambda variable: "x" * len(variable[0]), text)
            spans = spans_in_field(place, filled)
            for variable in VARIABLE.finditer(text):
                earlier = bisect_left(spans, (variable.end(), 0))
                if earlier and spans[earlier - 1][1] > variable.start():
                    names.add(variable[1] or variable[2])
    return names


def _hidden_places(task: TaskSpec) -> Iterator[Path]:
    is_list = not isinstance(task.content, str)
    if is_list and any(HIDDEN in word for word in task.content):
        yield from (("content", str(at)) for at in hidden_words(task.content))
    used = password_variables(task.content, task.http) if HIDDEN in task.env.values() else set()
    for field in ("env", "http") if is_list else FIELDS_WITH_PASSWORDS:
        for place, text in values_in(getattr(task, field), (field,)):
            is_used = field == "env" and text == HIDDEN and place[-1] in used
            if is_used or (isinstance(text, str) and HIDDEN in text and is_hidden_in_field(place, text)):
                yield place
