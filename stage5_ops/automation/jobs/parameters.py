"""One parameter of a job: its type, the values that it takes, and its JSON Schema. Internal."""

import re
from contextlib import suppress
from datetime import date
from typing import Annotated, Any, Literal, Self

from pydantic import BaseModel, Field, StringConstraints, field_validator, model_validator
from pydantic.alias_generators import to_camel

from common.domain.documents import DOCUMENT_CONFIG
from common.domain.phrases import Phrase, phrase
from common.domain.stage5.parameter_values import JSON_TYPES, RELATIVE_DAYS, Value, as_text, value_of
from common.domain.text import is_unicode
from stage5_ops.automation.jobs.patterns import MAX_PATTERN, anchored, check_pattern, longest_text, matches

DEFAULT_LENGTH, MAX_LENGTH = 10_000, 30_000
"""Characters of a text. Linux takes 128 KiB for one environment variable."""
MAX_INTEGER = 2**53 - 1
"""JavaScript rounds larger numbers."""
_OPTIONS = {
    "text": {"pattern", "max_length", "allow_leading_dash", "allow_empty"},
    "integer": {"min", "max"},
    "choice": {"choices"},
}
_REQUIRED = phrase(
    "job.required",
    'a parameter is required unless it has a default. To make it optional, write one, like `default: ""` for a text',
)
_CHOICES = phrase("job.choices", "list its values, like `choices: [eu, us]`")
_OF_OTHER_TOOLS = dict.fromkeys(("required", "optional"), _REQUIRED) | dict.fromkeys(("options", "enum"), _CHOICES)
EMPTY = phrase("param.empty", "must not be empty. The job can allow that with `allowEmpty: true` for this parameter")
_DATE = "[0-9]{4}-[0-9]{2}-[0-9]{2}"
Integer = Annotated[int, Field(ge=-MAX_INTEGER, le=MAX_INTEGER)]
Choice = Annotated[str, StringConstraints(max_length=200)]


class Parameter(BaseModel):
    """A parameter of a job. Without a default, it is required."""

    model_config = DOCUMENT_CONFIG

    type: Literal["text", "integer", "boolean", "choice", "date"] = "text"
    description: str = Field("", max_length=1000, description="shown in the form")
    default: Any = Field(None, description="without it, the parameter is required")
    pattern: str | None = Field(
        None, min_length=1, max_length=MAX_PATTERN, description="text: a regular expression for the whole value"
    )
    max_length: int = Field(DEFAULT_LENGTH, ge=1, le=MAX_LENGTH, description="text: the most characters")
    allow_leading_dash: bool = Field(default=False, description="text: whether it may begin with '-', like an option")
    allow_empty: bool | None = Field(None, description="text: whether it may be empty; if unset, only with a default")
    min: Integer | None = Field(None, description="integer: the smallest value")
    max: Integer | None = Field(None, description="integer: the largest value")
    choices: list[Choice] = Field(default_factory=list, max_length=1000, description="choice: the values")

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
        return {"type": "choice"} | fields if "choices" in fields else fields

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
        for kind, options in _OPTIONS.items():
            if kind != self.type and (foreign := sorted(options & self.model_fields_set)):
                raise ValueError(
                    Phrase(
                        f"{to_camel(foreign[0])} is only for `type: {kind}`, and this is `type: {self.type}`",
                        "job.option",
                        to_camel(foreign[0]),
                        kind,
                    )
                )
        if self.type == "choice" and not self.choices:
            raise ValueError(_CHOICES)
        if len(set(self.choices)) < len(self.choices) or any("\0" in one for one in self.choices):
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
        if not self.required and (problem := self.problem(self.default)):
            raise ValueError(Phrase(f"its default is invalid: {problem}", "job.default", problem))
        return self

    @property
    def required(self) -> bool:
        return self.default is None

    @property
    def may_be_empty(self) -> bool:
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
        if self.type == "integer":
            return self._range()
        if self.type == "boolean":
            return phrase("param.boolean", "true or false")
        if self.type == "date":
            return phrase("param.date", "a date like 2027-01-31, today or yesterday")
        if self.type == "choice":
            more = ", ..." if len(self.choices) > 20 else ""
            return phrase("param.choice", "one of {}", ", ".join(self.choices[:20]) + more)
        if self.pattern:
            english = "text that matches {}, with at most {} characters"
            return phrase("param.pattern", english, self.pattern, str(self.longest))
        return phrase("param.text", "text with at most {} characters", str(self.max_length))

    def problem(self, value: object) -> str:
        """Return why it does not take this value, and what it takes; '' if the value is valid."""
        if self.type in ("text", "choice") and isinstance(value, int | float):
            return phrase("param.unquoted", "takes {}, not {}; put it in quotes", self.takes, shown(value))
        if self.type == "text" and isinstance(value, str):
            return self._text_problem(value)
        return "" if self._accepts(value) else self._refusal(value)

    def from_text(self, text: str) -> Value:
        """Convert what was typed into a form or on a command line. Invalid text stays, so that it is refused."""
        return value_of(self.type, text)

    def json_schema(self) -> dict[str, Any]:
        """Return the JSON Schema of its values. `x-type` is the parameter's type."""
        rules: dict[str, Any] = {}
        if self.type == "text":
            refused = r"\u0000" if self.allow_leading_dash else r"^-|\u0000"
            refused += "" if self.may_be_empty else r"|^\s*$"
            rules = {"maxLength": self.longest, "not": {"pattern": refused}}
            rules["pattern"] = self.pattern and anchored(self.pattern)
        elif self.type == "integer":
            rules = {"minimum": self.min, "maximum": self.max}
        elif self.type == "choice":
            rules = {"enum": self.choices}
        elif self.type == "date":
            rules = {"anyOf": [{"format": "date", "pattern": f"^{_DATE}$"}, {"enum": list(RELATIVE_DAYS)}]}
        schema = {"type": JSON_TYPES.get(self.type, "string"), "x-type": self.type, **rules}
        schema |= {"description": self.description or None, "default": self.default}
        return {name: value for name, value in schema.items() if value is not None}

    def _accepts(self, value: object) -> bool:
        if self.type == "boolean":
            return isinstance(value, bool)
        if self.type == "integer":
            low, high = -MAX_INTEGER if self.min is None else self.min, MAX_INTEGER if self.max is None else self.max
            return type(value) is int and low <= value <= high
        if not isinstance(value, str):
            return False
        return value in self.choices if self.type == "choice" else value in RELATIVE_DAYS or _is_date(value)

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
        return phrase("param.wrong", "takes {}, not {}", self.takes, shown(value))

    def _range(self) -> str:
        if self.min is not None and self.max is not None:
            return phrase("param.between", "a whole number from {} to {}", str(self.min), str(self.max))
        if self.min is not None:
            return phrase("param.at-least", "a whole number of at least {}", str(self.min))
        if self.max is not None:
            return phrase("param.at-most", "a whole number of at most {}", str(self.max))
        return phrase("param.integer", "a whole number")


def shown(value: object) -> str:
    """Return the beginning of an untrusted value for a message, without control characters."""
    if value is None or isinstance(value, bool):
        return "null" if value is None else as_text(value)
    if isinstance(value, list | dict):
        return "[...]" if isinstance(value, list) else "{...}"
    text = repr(value[:60] if isinstance(value, str) else value)
    return text if len(text) <= 50 else f"{text[:47]}..."


def _is_date(text: str) -> bool:
    with suppress(ValueError):
        return bool(re.fullmatch(_DATE, text) and date.fromisoformat(text))
    return False
