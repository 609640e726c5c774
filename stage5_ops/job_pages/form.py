"""The form that runs a job: one field for each parameter, and the values that a browser sends for them. Internal."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from common.domain.parameter_values import Value, as_text
from common.domain.text import with_unix_lines
from common.service.operations import Document
from stage5_ops.console.catalogue import Catalogue
from stage5_ops.jobs.parameters import RELATIVE_DAYS, Parameter


@dataclass(frozen=True, slots=True)
class Field:
    """A parameter with what the form shows for it."""

    name: str
    param: Parameter
    text: str = ""
    day: str = ""
    """For a date: "today" or "yesterday", if one of them is chosen."""
    error: str = ""

    @property
    def key(self) -> str:
        """Its name in the form. The prefix keeps it apart from the form's own fields."""
        return f"param-{self.name}"

    @property
    def day_key(self) -> str:
        return f"day-{self.name}"

    @property
    def required(self) -> bool:
        return self.param.required

    @property
    def multiline(self) -> bool:
        """Whether it needs a text area, because a browser removes line breaks from other fields."""
        return "\n" in self.text or "\r" in self.text

    @property
    def value(self) -> Value:
        return self.param.from_text(self.day or self.text)


@dataclass(frozen=True, slots=True)
class RunForm:
    """The state of the form."""

    fields: Sequence[Field]
    opened: str = ""
    """When the form was first shown. It stays the same if the form is shown again."""
    error: str = ""
    """Why the run was refused, if no single field is wrong."""
    note: str = ""
    """The id of a text above the form."""
    earlier: Document | None = None
    """The task or workflow whose parameters it has."""

    @property
    def focus(self) -> Field | None:
        """The first wrong field."""
        return next((one for one in self.fields if one.error), None)

    @property
    def values(self) -> dict[str, Value]:
        return {one.name: one.value for one in self.fields}

    def with_errors(self, problems: Mapping[str, str]) -> "RunForm":
        """Return the form with these messages at the fields that have none yet."""
        fields = [replace(one, error=one.error or problems.get(one.name, "")) for one in self.fields]
        return replace(self, fields=fields)


def filled_fields(job: Document, values: Mapping[str, Any]) -> list[Field]:
    """Return the job's fields with these values, and the defaults for the others."""
    fields = []
    for name, param in _parameters(job).items():
        value = values.get(name, param.default)
        text = "" if value is None else as_text(value)
        relative = param.type == "date" and text in RELATIVE_DAYS
        fields.append(Field(name, param, day=text) if relative else Field(name, param, text))
    return fields


def sent_fields(job: Document, sent: Mapping[str, str], words: Catalogue) -> list[Field]:
    """Return the job's fields as a browser sent them. A field that was emptied is empty, and not its default."""
    return [_sent_field(Field(name, param), sent, words) for name, param in _parameters(job).items()]


def _sent_field(field: Field, sent: Mapping[str, str], words: Catalogue) -> Field:
    param, text = field.param, with_unix_lines(sent.get(field.key, ""))
    if param.type == "boolean":
        # Browsers send nothing for a box that is not ticked.
        return replace(field, text=text or "false")
    if param.type == "choice":
        # Browsers change line breaks, also in the values of options.
        text = next((one for one in param.choices if with_unix_lines(one) == text), text)
    day = sent.get(field.day_key, "") if param.type == "date" else ""
    may_be_empty = "" in param.choices or (param.type == "text" and not param.required)
    error = words("jobs.two-days") if day and text else "" if day or text or may_be_empty else words("jobs.missing")
    field = replace(field, text=text, day=day)
    return replace(field, error=error or param.problem(field.value))


def _parameters(job: Document) -> dict[str, Parameter]:
    return {name: Parameter.model_validate(one) for name, one in job["params"].items()}
