"""Validates names and short texts in a task, with error messages in plain words instead of patterns.

A Phrase is a message with an id like "field.type", by which it is translated. A `detail` is one error of pydantic; its
`loc` is the path to the invalid value.
"""

from collections.abc import Mapping
from typing import Annotated, Any

from pydantic import AfterValidator, BeforeValidator, StringConstraints, WithJsonSchema
from pydantic.alias_generators import to_camel
from pydantic_core import ErrorDetails

from common.domain.task_limits import PROJECT_ID_PATTERN, TASK_ID_PATTERN
from common.text.decoding import UNSAFE, trimmed
from common.text.durations import EXAMPLES
from common.text.phrases import Phrase, id_of, phrase

_UNSAFE_CHARACTERS = r"\x00-\x1f\x7f-\x9f\u061c\u2028-\u202e\u2066-\u2069\ufeff"
"""The same characters as UNSAFE, written for JSON Schema."""
_TYPE = r"^[A-Z][A-Z0-9_]{0,63}$"
_TYPE_IN_ANY_CASE = r"^[A-Za-z][A-Za-z0-9_]{0,63}$"
_VARIABLE = r"^[A-Za-z_][A-Za-z0-9_]*$"
_STRATEGY = r"^([a-z0-9][a-z0-9._-]{0,63})?$"
_USER = r"^([A-Za-z_][A-Za-z0-9._-]{0,30}[A-Za-z0-9._$-]?)?$"
_MEMBER = r"^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$"
_SECRET = r"^[A-Za-z0-9][A-Za-z0-9._-]{0,99}$"  # noqa: S105
_JOB_ID = r"^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$"
_WORKFLOW_ID = r"^[A-Za-z0-9][A-Za-z0-9._-]{0,83}$"
_PROJECT = rf"^({PROJECT_ID_PATTERN})?$"
_TAG = rf"^[^{_UNSAFE_CHARACTERS}:=,]{{1,63}}$"
_TAG_VALUE = rf"^[^{_UNSAFE_CHARACTERS}]{{0,200}}$"
_TAG_ASKED = r"^[^:]{1,63}:[^\n]{0,200}$"
_LABEL_VALUE = rf"^[^{_UNSAFE_CHARACTERS},]{{0,200}}$"

WORKFLOW_FIELDS = (
    *("shards", "onEach", "onlyIf", "forEach", "atOnce", "stopAfter"),
    *("requireAll", "allowFailure", "undoes"),
)
"""Fields that only tasks in workflows have."""
ONLY_JOBS = phrase(
    "approval.only-jobs", "; write it at the top of a job, or in a task of a job's workflow. Jobs need stage 5"
)
"""The end of the error for the field `approval` in a document that can't have it."""
DURATIONS = frozenset({"timeout", "retryDelay", "maxRetryDelay", "delay", "startWithin", "lateAfter", "jitter"})
"""Fields in seconds. They also take a duration like 5m."""
SIZES = frozenset({"memory", "outputLimit"})
"""Fields in bytes. They also take a size like 512MiB."""

WORDS: Mapping[str, str] = {
    TASK_ID_PATTERN: phrase(
        "field.task-id",
        "must begin with a letter or digit (A to Z, 0 to 9); then up to 127 letters, digits, '.', '_' and '-'",
    ),
    _TYPE: phrase(
        "field.type", "must be a word like SHELL: a letter (A to Z), then letters, digits and '_', 64 at most"
    ),
    _VARIABLE: phrase(
        "field.variable", "must be the name of a variable: letters (A to Z), digits and '_', not a digit first"
    ),
    _STRATEGY: phrase(
        "field.strategy",
        "must be the name of a strategy, like least-load: small letters, digits, '.', '_' and '-', 64 at most",
    ),
    _USER: phrase(
        "field.user-name",
        "must be a user name like postgres: a letter (A to Z) or '_', then letters, digits, '.', '_' and '-', "
        "32 at most",
    ),
    _SECRET: phrase(
        "field.secret-name",
        "must be the name of a secret, like reports-db: a letter or digit, then letters, digits, '.', '_' and '-', "
        "100 at most",
    ),
    _MEMBER: phrase(
        "document.name",
        "must begin with a letter or digit (A to Z, 0 to 9); then up to 63 letters, digits, '.', '_' and '-'",
    ),
    _JOB_ID: phrase(
        "document.id", "must be up to 63 letters (A to Z), digits, '.', '_' and '-', with a letter or digit first"
    ),
    _WORKFLOW_ID: "must be up to 84 letters (A to Z), digits, '.', '_' and '-', with a letter or digit first",
    _PROJECT: phrase(
        "field.project-id", "must be the id of a project, like billing: up to 24 small letters and digits"
    ),
    _TAG: phrase("field.tag", "must have 1 to 63 characters, none of them ':', '=', ',' or a control character"),
    _TAG_VALUE: phrase("field.tag-value", "must have at most 200 characters and no control characters"),
    _TAG_ASKED: phrase("filter.tag", "must be name:value, like owner:Ann Lee"),
    _LABEL_VALUE: phrase(
        "field.label-value", "must have at most 200 characters, none of them ',' or a control character"
    ),
}
"""The error message for each pattern."""
_BOUNDS = {
    "less_than_equal": "must be at most {}",
    "less_than": "must be less than {}",
    "greater_than_equal": "must be at least {}",
    "greater_than": "must be more than {}",
}
_LENGTHS = {
    "string_too_long": "must have at most {} characters",
    "string_too_short": "must have at least {} characters",
    "too_long": "must have at most {} items",
    "too_short": "must have at least {} items",
}
_BYTES = {"TiB": 2**40, "GiB": 2**30, "MiB": 2**20, "KiB": 2**10}
_SECONDS = {"d": 86_400, "h": 3600}
"""Only limits in seconds are multiples of these, so the names of their fields and settings need no list."""


def _check_printable(name: str) -> str:
    if name.isprintable() or not UNSAFE.search(name):
        return name
    # Trim only names with a control character. Other names were always stored with their blanks, and must not change.
    name = trimmed(name)
    if not name or UNSAFE.search(name):
        raise ValueError(phrase("document.control", "must not contain control characters"))
    return name


def _trimmed(value: Any) -> Any:
    return trimmed(value) if isinstance(value, str) else value


Name = Annotated[str, StringConstraints(min_length=1, max_length=200), AfterValidator(_check_printable)]
TaskId = Annotated[str, StringConstraints(pattern=TASK_ID_PATTERN)]
RequestId = Annotated[str, StringConstraints(min_length=1, max_length=200)]
ProjectId = Annotated[str, StringConstraints(pattern=_PROJECT)]
TypeName = Annotated[
    str, StringConstraints(pattern=_TYPE), WithJsonSchema({"type": "string", "pattern": _TYPE_IN_ANY_CASE})
]
EnvName = Annotated[str, StringConstraints(pattern=_VARIABLE, max_length=200)]
StrategyName = Annotated[str, StringConstraints(pattern=_STRATEGY)]
UserName = Annotated[str, StringConstraints(pattern=_USER)]
SecretName = Annotated[str, StringConstraints(pattern=_SECRET)]
LabelName = Annotated[str, BeforeValidator(_trimmed), StringConstraints(pattern=_TAG)]
TagName = Annotated[str, BeforeValidator(_trimmed), StringConstraints(pattern=_TAG)]
LabelValue = Annotated[str, BeforeValidator(_trimmed), StringConstraints(pattern=_LABEL_VALUE)]
TagValue = Annotated[str, BeforeValidator(_trimmed), StringConstraints(pattern=_TAG_VALUE)]

TagAsked = Annotated[str, StringConstraints(pattern=_TAG_ASKED)]
"""A tag in a query: name:value."""


def error_message(detail: ErrorDetails) -> str:
    """Return the error message for one value, in words where pydantic would show a pattern."""
    if detail["type"] == "string_pattern_mismatch":
        pattern = detail["ctx"]["pattern"]
        return WORDS.get(pattern) or Phrase(detail["msg"], "filter.pattern", pattern)
    if limit := limit_message(detail):
        return limit
    advice = _type_advice(detail)
    message = detail["msg"]
    if detail["type"] == "model_type":
        # pydantic's message names the model's class, which users don't know.
        message = "Input should be an object"
    context = detail.get("ctx", {})
    cause = str(context.get("error", ""))
    # A validator of dts has raised a Phrase. Return it unchanged, so that it keeps its id.
    if id_of(cause):
        return cause
    text = message.removeprefix("Value error, ")
    if advice:
        text += f": {advice}"
    # pydantic's errors have ids and values of their own.
    phrase_id = id_of(advice) or f"pydantic.{detail['type']}"
    return Phrase(text, phrase_id, *map(_format_value, context.values()))


def limit_message(detail: ErrorDetails) -> str:
    """Return the message for a value that is too large, small, long or short; '' for other errors."""
    kind = detail["type"]
    context = detail.get("ctx", {})
    if kind not in _BOUNDS and kind not in _LENGTHS:
        return ""
    if kind == "greater_than" and detail["loc"][-1:] == ("timeout",):
        return phrase(
            "field.timeout", "must be more than 0: every task has a time limit, 1h by default and 30d at most"
        )
    # The limit's key depends on the kind of error (`le`, `max_length` …), so take the value that is left.
    limit = next(value for name, value in context.items() if name not in ("field_type", "actual_length"))
    if kind in _BOUNDS:
        units = _SECONDS if SIZES.isdisjoint(detail["loc"]) else _BYTES
        shown = _with_unit(limit, units)
        text = _BOUNDS[kind].format(shown)
    else:
        shown = _format_value(limit)
        text = _LENGTHS[kind].format(shown)
    if context.get("min_length") == 1:
        text = "must not be empty"
    return Phrase(text, f"pydantic.{kind}", shown)


def _with_unit(limit: float, units: Mapping[str, int]) -> str:
    """Return a limit with the first unit that divides it, like "2592000 (30d)". Without one, return only the number."""
    for unit, size in units.items():
        if limit > 0 and limit % size == 0:
            return f"{_format_value(limit)} ({_format_value(limit / size)}{unit})"
    return _format_value(limit)


def _format_value(value: object) -> str:
    """Return a limit or a list of choices as text for a message: 60, not 60.0."""
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    # Remove the English "or" between choices, because translations use this text too.
    return str(value).replace("' or '", "', '")


def _number_advice(name: str) -> str:
    if name in DURATIONS:
        return Phrase(f"write seconds, or a duration {EXAMPLES}", "document.seconds")
    if name in SIZES:
        return phrase("field.bytes", "write bytes, or a size like 16MiB")
    return phrase("document.number", "write a whole number like 3")


def _rate_advice(detail: ErrorDetails) -> str:
    if _is_item_of(detail, "limits") and "/" in str(detail["input"]):
        english = "`limits` counts the tasks that run at once; for a rate, use `rates` (--rate)"
        return Phrase(english, "field.rate-as-limit")
    if detail["loc"][-1:] == ("rates",) and detail["type"] == "dict_type":
        return Phrase("give the rate a key of your choice, like {bank: 10/m}", "field.rate-key")
    return ""


def _is_item_of(detail: ErrorDetails, field: str) -> bool:
    """Return whether the invalid value is an item of the map or list in `field`."""
    return detail["loc"][-2:-1] == (field,)


def _field_name(detail: ErrorDetails) -> str:
    """Return the name of the invalid field in camelCase, or '' if the error is about the whole document."""
    if not detail["loc"]:
        return ""
    name = str(detail["loc"][-1])
    if "_" in name:
        return to_camel(name)
    return name


def _type_advice(detail: ErrorDetails) -> str:
    """Return what to write instead of a value of the wrong type, or ''."""
    kind = detail["type"]
    given = detail["input"]
    name = _field_name(detail)
    if advice := _rate_advice(detail):
        return advice
    if kind in ("int_type", "float_type"):
        return _number_advice(name)
    if kind == "string_type" and given is None:
        return phrase("document.empty", 'write a value in quotes; "" is an empty text')
    if name == "strategy" and isinstance(given, dict):
        return phrase("field.matrix", "it chooses the agent; for a matrix, write `forEach: [a, b]` in a step")
    if kind == "string_type" and isinstance(given, dict | list):
        return phrase("document.text", "if its brackets or colons are text, put it in quotes")
    return _collection_advice(detail, name)


def _collection_advice(detail: ErrorDetails, name: str) -> str:
    """Return how to write the object, map or list that the field `name` needs, or '' for other errors."""
    kind = detail["type"]
    is_task = name == "task" or _is_item_of(detail, "tasks")
    if kind == "model_type" and is_task:
        return Phrase("write its fields, like {content: ./run.sh}", "document.fields")
    if kind in ("dict_type", "model_type") and name:
        return Phrase("write names with their values, like {name: value}", "document.pairs")
    if kind == "list_type":
        return phrase("document.list", "write a list like [a, b]")
    return ""
