"""The form that runs a job: one field for each parameter, and the values that a browser sends for them."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from werkzeug.datastructures import MultiDict

from common.features.stage5.jobs.parameter_values import Value, lines_of, list_warning
from common.features.stage5.jobs.periods import PERIOD_TYPES, WORDS, Shift, label_at, shift_of
from common.text.decoding import with_unix_lines
from dts_client.param_texts import as_text
from stage5_ops.automation.jobs.documents import AllowedAgent, JobParameters
from stage5_ops.automation.jobs.parameters import Parameter
from stage5_ops.base.runs import RunRef
from stage5_ops.console.catalogue import Catalogue
from stage5_ops.console.formats import INVISIBLE


@dataclass(frozen=True, slots=True)
class Field:
    """A parameter with what the form shows for it."""

    name: str
    param: Parameter
    text: str = ""
    day: str = ""
    """For an hour, a date or a month: a word like "today", if one is chosen."""
    error: str = ""
    items: Sequence[str] = ()
    """For a list whose items are ticked, instead of `text`."""
    agents: Sequence[AllowedAgent] = ()

    @property
    def title(self) -> str:
        return self.param.title or self.name

    @property
    def options(self) -> dict[str, str]:
        """The choices or agents, each with the id of a remark or ''. An earlier choice is never dropped silently."""
        options = dict.fromkeys(self.param.choices, "")
        options |= {agent["agent"]: "" if agent["available"] else "jobs.agent-away" for agent in self.agents}
        chosen = [self.text] if self.text and not self.param.required else self.items
        return options | {value: "jobs.not-allowed" for value in chosen if value not in options}

    @property
    def key(self) -> str:
        """Its name in the form. The prefix keeps it apart from the form's own fields."""
        return f"param-{self.name}"

    @property
    def day_key(self) -> str:
        return f"day-{self.name}"

    @property
    def is_period(self) -> bool:
        return self.param.type in PERIOD_TYPES

    @property
    def words(self) -> dict[str, Shift]:
        """The words that it offers: the two of its type, and a default or an earlier choice like "today-3"."""
        if not (self.is_period and self.param.period_type):
            return {}
        shifts = {word: shift_of(word) for word in (*WORDS[self.param.period_type], self.param.default, self.day)}
        return {word: shift for word, shift in shifts.items() if shift and shift.type == self.param.type}

    @property
    def required(self) -> bool:
        return self.param.required and not self.param.allow_empty

    @property
    def multiline(self) -> bool:
        """Whether it needs a text area, because a browser removes line breaks from other fields."""
        return self.param.multiline or "\n" in self.text or "\r" in self.text

    @property
    def has_ticks(self) -> bool:
        return self.param.type == "list" and self.param.of in ("choice", "agent")

    @property
    def has_invisible(self) -> bool:
        """Whether its text has characters that an input hides. They stay in it, because they are part of the value."""
        return bool(INVISIBLE.search(with_unix_lines(self.text)))

    @property
    def value(self) -> Value:
        if self.has_ticks:
            return list(self.items)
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
    earlier: RunRef | None = None
    """The run whose parameters it has."""
    dates: Mapping[str, str] | None = None
    """The periods that the sent form showed beside words like "today"."""
    followers: bool = True

    @property
    def focus(self) -> Field | None:
        """The first wrong field."""
        return next((field for field in self.fields if field.error), None)

    @property
    def words(self) -> dict[str, Shift]:
        """The words that its fields offer."""
        return {word: shift for field in self.fields for word, shift in field.words.items()}

    @property
    def values(self) -> dict[str, Value]:
        return {field.name: (self.dates or {}).get(field.day) or field.value for field in self.fields}

    def with_errors(self, problems: Mapping[str, str]) -> RunForm:
        """Return the form with these messages at the fields that have none yet."""
        fields = [replace(field, error=field.error or problems.get(field.name, "")) for field in self.fields]
        return replace(self, fields=fields)


def shown_periods(form: RunForm, today: str, now: float) -> dict[str, str]:
    """Return the period to show beside each word. `today` is the date in the job's zone, or '' if that is unknown."""
    periods = {}
    for word, shift in form.words.items():
        if shift.type == "hour":
            periods[word] = label_at(datetime.fromtimestamp(now, UTC), shift)
        elif today:
            periods[word] = label_at(datetime.fromisoformat(today), shift)
    return periods | dict(form.dates or {})


def sent_periods(fields: Sequence[Field], sent: Mapping[str, str]) -> dict[str, str]:
    """Return the periods that a browser has shown beside the words of these fields."""
    return {word: period[:20] for field in fields for word in field.words if (period := sent.get(f"date-{word}"))}


def filled_fields(job: JobParameters, values: Mapping[str, Value]) -> list[Field]:
    """Return the job's fields with these values, and the defaults for the others."""
    fields = []
    for field in _empty_fields(job):
        value = values.get(field.name, field.param.default)
        text = as_text(value)
        if field.has_ticks:
            fields.append(replace(field, items=[*map(as_text, value)] if isinstance(value, list) else lines_of(text)))
        elif field.param.type == "list" and isinstance(value, list):
            lines = "\n".join(map(as_text, value))
            is_clear = field.param.from_text(lines) == value and not list_warning(vars(field.param), lines)
            fields.append(replace(field, text=lines if is_clear else text))
        elif field.is_period and shift_of(text):
            fields.append(replace(field, day=text))
        else:
            fields.append(replace(field, text=text))
    return fields


def sent_fields(job: JobParameters, sent: MultiDict[str, str], words: Catalogue) -> list[Field]:
    """Return the job's fields as a browser sent them. A field that was emptied is empty, and not its default."""
    return [_sent_field(field, sent, words) for field in _empty_fields(job)]


def _sent_field(field: Field, sent: MultiDict[str, str], words: Catalogue) -> Field:
    param, text = field.param, with_unix_lines(sent.get(field.key, ""))
    if param.type == "list":
        field = replace(field, items=sent.getlist(field.key)) if field.has_ticks else replace(field, text=text)
        missing = not (field.value or param.may_be_empty)
        return replace(field, error=words("jobs.missing") if missing else param.problem(field.value))
    if param.type == "boolean":
        # Browsers send nothing for a box that is not ticked.
        return replace(field, text=text or "false")
    if param.type == "choice":
        # Browsers change line breaks, also in the values of options.
        text = next((choice for choice in param.choices if with_unix_lines(choice) == text), text)
    day = sent.get(field.day_key, "") if field.is_period else ""
    error = ""
    if day and text:
        error = words("jobs.two-days")
    elif not (day or text or param.may_be_empty):
        error = words("jobs.missing")
    field = replace(field, text=text, day=day)
    return replace(field, error=error or param.problem(field.value))


def _empty_fields(job: JobParameters) -> list[Field]:
    agents = job.get("allowedAgents", {})
    return [
        Field(name, Parameter.model_validate(param), agents=agents.get(name, ()))
        for name, param in job["params"].items()
    ]
