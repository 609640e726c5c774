"""Finds the field of a form that a refusal is about. refusal.js shows the reason there."""

from common.domain.errors import InvalidSchedule
from common.text.phrases import id_of, values_of


class InvalidField(InvalidSchedule):
    """A field of the form for a job or a schedule can't be read. `field` is its name in the form."""

    def __init__(self, message: str, field: str = "") -> None:
        super().__init__(message)
        self.field = field


def fields_in(message: str) -> str:
    """Return the fields that a message begins with, the innermost first: "timeout task" for `task.timeout: …`."""
    if id_of(message) in ("noted", "list"):
        return fields_in(values_of(message)[0])
    if id_of(message) != "in-field":
        return ""
    path, why = values_of(message)
    return " ".join([*fields_in(why).split(), *reversed(path.split("."))])


def field_of(error: Exception) -> str:
    """Return the names that the field of this error may have, separated by spaces."""
    return error.field if isinstance(error, InvalidField) else fields_in(str(error))
