"""One parameter of a job: its type, the values that it takes, and its JSON Schema."""

import re
from collections.abc import Mapping
from typing import Annotated, Any, Literal, Self

from pydantic import (
    AfterValidator,
    BaseModel,
    Field,
    PlainSerializer,
    StringConstraints,
    field_validator,
    model_validator,
)
from pydantic.alias_generators import to_camel

from common.domain.parsing.names import LabelName, LabelValue
from common.domain.parsing.validation import DOCUMENT_CONFIG
from common.domain.task_limits import JSON_TYPES
from common.features.stage5.jobs.parameter_values import Value, typed_value
from common.features.stage5.jobs.period_spellings import period_advice
from common.features.stage5.jobs.periods import (
    LABELS,
    PERIOD_TYPES,
    SHIFT,
    WORDS,
    ZONED_TYPES,
    PeriodType,
    shift_of,
    type_of_label,
)
from common.text.decoding import is_unicode
from common.text.phrases import Phrase, phrase
from dts_client.param_texts import as_text
from stage5_ops.automation.jobs.patterns import MAX_PATTERN, anchored, check_pattern, longest_text, matches

DEFAULT_LENGTH, MAX_LENGTH = 10_000, 30_000
"""Characters of a text. Linux takes 128 KiB for one environment variable."""
MAX_INTEGER = 2**53 - 1
"""JavaScript rounds larger numbers."""
MAX_ITEMS = 10_000
_OPTIONS = {
    **dict.fromkeys(("pattern", "max_length", "allow_leading_dash", "multiline"), ("text",)),
    **dict.fromkeys(("min", "max"), ("integer", "number")),
    "allow_empty": ("text", "list"),
    "choices": ("choice",),
    "labels": ("agent",),
    "of": ("list",),
}
"""The types that have each option. A list also has the options of its items."""
_REQUIRED = phrase("job.required", "a parameter is required unless it has a default, or `optional: true`")
_CHOICES = phrase("job.choices", "list its values, like `choices: [eu, us]`")
_OF_OTHER_TOOLS = {"required": _REQUIRED} | dict.fromkeys(("options", "enum"), _CHOICES)
EMPTY = phrase("param.empty", "must not be empty. The job can allow that with `allowEmpty: true` for this parameter")
_PERIODS = {
    "hour": phrase("param.hour", "an hour like 2027-01-31T05:00Z, this-hour, last-hour or this-hour-3"),
    "date": phrase("param.date", "a date like 2027-01-31, today, yesterday or today-3"),
    "month": phrase("param.month", "a month like 2027-01, this-month, last-month or this-month-3"),
}
_AGENT = "[A-Za-z0-9][A-Za-z0-9._-]{0,63}"
Number = Annotated[
    float,
    Field(ge=-MAX_INTEGER, le=MAX_INTEGER),
    # Whole numbers are stored and shown without ".0".
    AfterValidator(lambda number: int(number) if number == int(number) else number),
    PlainSerializer(lambda number: number),
]
Choice = Annotated[str, StringConstraints(max_length=200)]


class Parameter(BaseModel):
    """A parameter of a job. It is required unless it has a default or is optional."""

    model_config = DOCUMENT_CONFIG

    type: Literal["text", "integer", "number", "boolean", "choice", "hour", "date", "month", "agent", "list"] = "text"
    of: Literal["text", "integer", "number", "choice", "hour", "date", "month", "agent"] = Field(
        "text", description="list: the type of its items"
    )
    title: str = Field("", max_length=100, description="shown in the form instead of its name")
    description: str = Field("", max_length=1000, description="shown in the form")
    default: Any = Field(None, description="without it, the parameter is required")
    optional: bool = Field(default=False, description="it may have no value: null, or an empty list")
    multiline: bool = Field(default=False, description="text: the form has room for several lines")
    pattern: str | None = Field(
        None, min_length=1, max_length=MAX_PATTERN, description="text: a regular expression for the whole value"
    )
    max_length: int = Field(DEFAULT_LENGTH, ge=1, le=MAX_LENGTH, description="text: the most characters")
    allow_leading_dash: bool = Field(default=False, description="text: whether it may begin with '-', like an option")
    allow_empty: bool | None = Field(None, description="text, list: whether it may be empty")
    min: Number | None = Field(None, description="integer, number: the smallest value")
    max: Number | None = Field(None, description="integer, number: the largest value")
    choices: list[Choice] = Field(default_factory=list, max_length=1000, description="choice: the values")
    labels: dict[LabelName, LabelValue] = Field(
        default_factory=dict, max_length=20, description="agent: the labels that it must have"
    )

    @model_validator(mode="before")
    @classmethod
    def _as_meant(cls, fields: Any) -> Any:
        if not isinstance(fields, dict | Parameter):
            raise ValueError(Phrase("write its fields, like {type: text, default: eu}", "job.param-fields"))  # noqa: TRY004 - for pydantic
        if isinstance(fields, Parameter):
            return fields
        for name, advice in _OF_OTHER_TOOLS.items():
            if name in fields:
                raise ValueError(phrase("job.remove", "remove `{}`: {}", name, advice))
        if "type" not in fields and isinstance(fields.get("default"), bool):
            raise ValueError(phrase("job.untyped", "add `type: boolean`, or `type: text` if its default is a word"))
        implied = "of" if str(fields.get("type")).lower() == "list" else "type"
        return {implied: "choice"} | fields if "choices" in fields else fields

    @field_validator("type", mode="before")
    @classmethod
    def _in_small_letters(cls, name: Any) -> Any:
        # `coerce` writes every field named `type` in capitals, as tasks need it.
        return name.lower() if isinstance(name, str) else name

    @field_validator("pattern")
    @classmethod
    def _compiles(cls, pattern: str | None) -> str | None:
        return pattern and check_pattern(pattern)

    @model_validator(mode="after")
    def _consistent(self) -> Self:
        self._check_options()
        if self.kind == "choice" and not self.choices:
            raise ValueError(_CHOICES)
        if len(set(self.choices)) < len(self.choices) or any("\0" in choice for choice in self.choices):
            raise ValueError(
                phrase("job.same-choices", "choices must differ from each other, and must not contain NUL")
            )
        if self.min is not None and self.max is not None and self.min > self.max:
            raise ValueError(phrase("job.range", "min is larger than max"))
        if "max_length" in self.model_fields_set and self.longest < self.max_length:
            raise ValueError(
                Phrase(
                    f"with a pattern of this size, maxLength can be {self.longest:,} at most",
                    "job.max-length",
                    self.longest,
                )
            )
        if self.default is not None and (problem := self.problem(self.default)):
            raise ValueError(Phrase(f"its default is invalid: {problem}", "job.default", problem))
        return self

    def _check_options(self) -> None:
        for option in sorted(self.model_fields_set & _OPTIONS.keys()):
            kinds, name = _OPTIONS[option], to_camel(option)
            field = "of" if self.type == "list" and option != "multiline" else "type"
            if self.type not in kinds and (actual := getattr(self, field)) not in kinds:
                wanted = " / ".join(f"`{field}: {kind}`" for kind in kinds)
                english = f"{name} is only for {wanted}, and this is `{field}: {actual}`"
                raise ValueError(Phrase(english, "job.option", name, Phrase(wanted, "")))
        if self.kind == "integer" and float in (type(self.min), type(self.max)):
            raise ValueError(phrase("job.whole-range", "min and max must be whole numbers; or use the type `number`"))
        if self.optional and (self.type == "boolean" or self.allow_empty is False):
            english = "`optional` does not fit a boolean or `allowEmpty: false`; write a default instead"
            raise ValueError(phrase("job.optional", english))

    @property
    def kind(self) -> str:
        """Its type or, for a list, that of its items."""
        return self.of if self.type == "list" else self.type

    @property
    def period_type(self) -> PeriodType | None:
        """Its kind if that is `hour`, `date` or `month`."""
        return next((period_type for period_type in PERIOD_TYPES if period_type == self.kind), None)

    @property
    def has_zone(self) -> bool:
        """Whether its words, like `today`, count in the job's time zone. Hours count in UTC."""
        return self.kind in ZONED_TYPES

    @property
    def item(self) -> Self:
        """For a list: the parameter that takes one of its items."""
        plain = {"default": None, "optional": False, "allow_empty": None, "title": "", "description": ""}
        return self.model_copy(update={"type": self.kind, **plain})

    @property
    def required(self) -> bool:
        return self.default is None and not self.optional

    @property
    def may_be_empty(self) -> bool:
        if self.optional:
            return True
        if self.type == "list":
            return self.default == [] if self.allow_empty is None else self.allow_empty
        if self.type != "text":
            return "" in self.choices
        return not self.required if self.allow_empty is None else self.allow_empty

    @property
    def longest(self) -> int:
        """The most characters of a text. A large pattern lowers the default."""
        return min(self.max_length, longest_text(self.pattern)) if self.pattern else self.max_length

    @property
    def takes(self) -> str:
        """The values that it takes, in words: "a whole number from 1 to 10"."""
        if self.type == "list":
            return phrase("param.list", "a list, each item {}", self.item.takes)
        if self.type == "agent":
            return an_agent(self.labels)
        if self.type in ("integer", "number"):
            return self._range()
        if self.type == "boolean":
            return phrase("param.boolean", "true or false")
        if self.period_type:
            return _PERIODS[self.period_type]
        if self.type == "choice":
            more = ", ..." if len(self.choices) > 20 else ""
            return phrase("param.choice", "one of {}", ", ".join(self.choices[:20]) + more)
        if self.pattern:
            english = "text that matches {}, with at most {} characters"
            return phrase("param.pattern", english, self.pattern, str(self.longest))
        return phrase("param.text", "text with at most {} characters", str(self.max_length))

    def problem(self, value: object) -> str:
        """Return why it does not take this value, and what it takes; '' if the value is valid."""
        if value is None and self.optional:
            return ""
        if self.type == "list":
            return self._list_problem(value) if isinstance(value, list) else self._refusal(value)
        if self.type in ("text", "choice", "agent") and isinstance(value, int | float):
            return phrase("param.unquoted", "takes {}, not {}; put it in quotes", self.takes, shown(value))
        if self.type == "text" and isinstance(value, str):
            return self._text_problem(value)
        return "" if self._accepts(value) else self._refusal(value)

    def from_text(self, text: str) -> Value:
        """Convert what was typed into a form or on a command line. Invalid text stays, so that it is refused."""
        return typed_value(vars(self), text)

    def json_schema(self) -> dict[str, Any]:
        """Return the JSON Schema of its values. `x-type` is the parameter's type."""
        rules: dict[str, Any] = {}
        if self.type == "text":
            refused = r"\u0000" if self.allow_leading_dash else r"^-|\u0000"
            refused += "" if self.may_be_empty else r"|^\s*$"
            rules = {"maxLength": self.longest, "not": {"pattern": refused}}
            rules["pattern"] = self.pattern and anchored(self.pattern)
        elif self.type == "list":
            rules = {"items": self.item.json_schema(), "minItems": int(not self.may_be_empty), "maxItems": MAX_ITEMS}
            rules["uniqueItems"] = self.of in ("agent", "choice")
        elif self.type == "agent":
            rules = {"pattern": f"^{_AGENT}$"}
        elif self.type in ("integer", "number"):
            rules = {"minimum": self.min, "maximum": self.max}
        elif self.type == "choice":
            rules = {"enum": self.choices}
        elif self.period_type:
            rules = {"anyOf": _period_schemas(self.period_type)}
        schema = {"type": JSON_TYPES.get(self.type, "string"), "x-type": self.type, **rules}
        schema |= {"title": self.title or None, "description": self.description or None, "default": self.default}
        if self.optional:
            stated = {name: schema.pop(name) for name in ("type", *rules) if schema[name] is not None}
            schema["anyOf"] = [stated, {"type": "null"}]
        return {name: value for name, value in schema.items() if value is not None}

    def _accepts(self, value: object) -> bool:
        if self.type == "boolean":
            return isinstance(value, bool)
        if self.type in ("integer", "number"):
            low, high = -MAX_INTEGER if self.min is None else self.min, MAX_INTEGER if self.max is None else self.max
            return (type(value) is int or (type(value) is float and self.type == "number")) and low <= value <= high
        if not isinstance(value, str):
            return False
        if self.type == "agent":
            # Its labels are checked when a run is admitted (agent_values.py).
            return bool(re.fullmatch(_AGENT, value))
        if self.type == "choice":
            return value in self.choices
        shift = shift_of(value)
        return self.type == (shift.type if shift else type_of_label(value))

    def _list_problem(self, values: list[Any]) -> str:
        if len(values) > MAX_ITEMS:
            return phrase("param.many", "takes at most {} items, but has {}", str(MAX_ITEMS), str(len(values)))
        item, seen = self.item, set()
        for number, value in enumerate(values, 1):
            if self.of == "text" and isinstance(value, str) and (not value.strip() or re.search(r"[\r\n]", value)):
                return phrase("param.item-line", "(item {}) must be one line of text, and not empty", str(number))
            if problem := item.problem(value):
                return phrase("param.item", "(item {}) {}", str(number), problem)
            if value in seen and self.of in ("agent", "choice"):
                return phrase("param.twice", "has {} twice", shown(value))
            seen.add(value)
        english = "needs at least one item. The job can allow an empty list with `optional: true`"
        return "" if values or self.may_be_empty else phrase("param.no-items", english)

    def _text_problem(self, text: str) -> str:
        if len(text) > self.longest:
            return phrase("param.long", "takes {}, but has {}", self.takes, str(len(text)))
        if "\0" in text or not is_unicode(text):
            return phrase("param.nul", "takes {}, without NUL and without invalid Unicode", self.takes)
        if text.startswith("-") and not self.allow_leading_dash:
            english = (
                "takes text that does not begin with '-', because a program could read that as an option. "
                "The job can allow it with allowLeadingDash"
            )
            return phrase("param.dash", english)
        if self.pattern and not matches(self.pattern, text):
            return self._refusal(text)
        # Last, because stored definitions are exempt from this check only.
        return "" if text.strip() or self.may_be_empty else EMPTY

    def _refusal(self, value: object) -> str:
        if self.type in ("integer", "number") and None in (self.min, self.max) and _is_too_long(value):
            english = "takes {}, not {}, because the limit for numbers is ±{}. For long ids, give it `type: text`"
            return phrase("param.digits", english, self.takes, shown(value), str(MAX_INTEGER))
        is_period_text = self.type in PERIOD_TYPES and isinstance(value, str)
        if is_period_text and self.period_type and (advice := period_advice(self.period_type, str(value))):
            return phrase("param.advised", "takes {}, not {}; {}", self.takes, shown(value), advice)
        return phrase("param.wrong", "takes {}, not {}", self.takes, shown(value))

    def _range(self) -> str:
        whole = self.type == "integer"
        number = phrase("param.integer", "a whole number") if whole else phrase("param.number", "a number")
        if self.min is not None and self.max is not None:
            return phrase("param.between", "{2} from {0} to {1}", as_text(self.min), as_text(self.max), number)
        if self.min is not None:
            return phrase("param.at-least", "{1} of at least {0}", as_text(self.min), number)
        if self.max is not None:
            return phrase("param.at-most", "{1} of at most {0}", as_text(self.max), number)
        return number


def an_agent(labels: Mapping[str, str]) -> str:
    """Return in words which agents a parameter takes."""
    if pairs := ", ".join(f"{name}={value}" for name, value in labels.items()):
        return phrase("param.labelled-agent", "the name of an agent with {}", pairs)
    return phrase("param.agent", "the name of an agent")


def shown(value: object) -> str:
    """Return the beginning of an untrusted value for a message, without control characters."""
    if value is None or isinstance(value, bool):
        return "null" if value is None else as_text(value)
    if isinstance(value, list | dict):
        return "[...]" if isinstance(value, list) else "{...}"
    text = repr(value[:60] if isinstance(value, str) else value)
    return text if len(text) <= 50 else f"{text[:47]}..."


def _is_too_long(value: object) -> bool:
    if isinstance(value, str):
        # The longest numbers are not even converted.
        return bool(re.fullmatch(r"[-+]?[1-9][0-9]{16,}", value))
    return isinstance(value, int | float) and abs(value) > MAX_INTEGER


def _period_schemas(period_type: PeriodType) -> list[dict[str, Any]]:
    """Return the schemas of a label, of the two words, and of a shift."""
    label = {"pattern": f"^{LABELS[period_type]}$"}
    if period_type == "date":
        label["format"] = "date"
    current, previous = WORDS[period_type]
    return [label, {"enum": [current, previous]}, {"pattern": f"^{current}{SHIFT}$"}]
