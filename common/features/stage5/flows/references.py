"""References from a step to a value: {from: PARAMETER} or {task: STEP}, with a JSON pointer in `at`."""

import json
import math
import re
from enum import Enum
from typing import Any, Self

from pydantic import BaseModel, ConfigDict, Field, ValidationError, field_validator, model_validator
from pydantic.alias_generators import to_camel

from common.domain.parsing.names import error_message
from common.domain.parsing.validation import DOCUMENT_CONFIG, BadField
from common.text.phrases import phrase
from dts_client.conditions import MISMATCH, NOT_MISMATCH, WRONG_SHAPE, can_have, differs, matches, quoted, type_name

ITEM = "item"
"""The parameter that has the item in a step with `forEach`."""
MOST_FALLBACKS = 20
_POINTER = re.compile(r"(?:/(?:[^/~]|~[01])*)+")


class _Unset(Enum):
    DEFAULT = "unset"
    """None can't stand for "no default", because null is a valid one."""


class BadValue(ValueError):
    """A value does not fit the reference to it. Only the message of a condition quotes the value."""


class Reference(BaseModel):
    """The value that a step returns, or a parameter of the job."""

    model_config = DOCUMENT_CONFIG | ConfigDict(
        alias_generator=lambda name: "from" if name == "param" else to_camel(name)
    )

    task: str = Field(default="", max_length=100, description="the step whose returned value it is")
    param: str = Field(default="", max_length=100, description="a parameter of the job, or `item` with forEach")
    at: str = Field(default="", description="a JSON pointer to a part of the value, like /tag")
    default: Any = Field(
        default_factory=lambda: _Unset.DEFAULT,
        exclude_if=lambda default: default is _Unset.DEFAULT,
        description="replaces a missing value: a constant, or a reference to another step",
    )

    @field_validator("at")
    @classmethod
    def _a_pointer(cls, at: str) -> str:
        return at and check_pointer(at)

    @model_validator(mode="after")
    def _one_source(self) -> Self:
        if bool(self.task) == bool(self.param):
            raise ValueError(phrase("reference.source", "a reference has either `task: STEP` or `from: PARAMETER`"))
        return self

    @model_validator(mode="after")
    def _usable_default(self) -> Self:
        if not self.has_default:
            return self
        try:
            check_json(self.default)
            if _depth(self.default) > MOST_FALLBACKS:
                raise ValueError(phrase("reference.default-deep", "can be nested at most {} times", MOST_FALLBACKS))
            fallback = reference_in(self.default)
        except ValueError as error:
            raise BadField(("default", *getattr(error, "path", ())), str(error)) from None
        if not (self.task or self.at):
            english = "is for the values of steps, and for `at`; give the parameter itself a default"
            raise BadField(("default",), phrase("reference.default-here", english))
        if fallback and not (self.task and fallback.task):
            english = "must be a constant; only a reference to a step can have another step as its default"
            raise BadField(("default",), phrase("reference.default-step", english))
        return self

    @property
    def has_default(self) -> bool:
        return self.default is not _Unset.DEFAULT

    @property
    def fallback(self) -> Self | None:
        """Its default, if that refers to another step. The fallback of a condition has the same comparison."""
        other = reference_in(self.default)
        return self.model_copy(update=dict(other)) if other else None

    @property
    def chain(self) -> list[Self]:
        """The reference itself, and its fallbacks in order."""
        return [self, *(fallback.chain if (fallback := self.fallback) else ())]

    @property
    def finds_nothing(self) -> str:
        """The error if its pointer finds nothing."""
        return phrase("reference.nothing", "the value of {} has nothing at {}", repr(self.task or self.param), self.at)

    @classmethod
    def of(cls, written: dict[str, Any]) -> Self:
        """Read one as it is written. Raises BadField."""
        try:
            return cls.model_validate(written, by_name=False)
        except ValidationError as error:
            detail = error.errors()[0]
        why = error_message(detail)
        if detail["type"] == "extra_forbidden":
            known = ", ".join(str(field.alias) for field in cls.model_fields.values())
            why = phrase("reference.field", "is not a field of this reference, which allows {}", known)
        inner = getattr(detail.get("ctx", {}).get("error"), "path", ())
        raise BadField((*map(str, detail["loc"]), *inner), why)

    def __str__(self) -> str:
        return "{" + ", ".join(f"{name}: {value}" for name, value in self.document().items() if name != "default") + "}"

    def document(self) -> dict[str, Any]:
        """Return it as it is written. `of` reads that."""
        return self.model_dump(by_alias=True, exclude_defaults=True)

    def check_shape(self, value: object, part: str) -> None:
        """Raise BadValue if a part of its pointer can never fit such a value. No default may hide that."""
        if not can_have(value, part):
            raise BadValue(phrase("reference.shape", WRONG_SHAPE, self.finds_nothing, type_name(value), repr(part)))

    def select(self, value: Any) -> Any:
        """Return the part of an item or a parameter that it points at, or else its default. Raises BadValue."""
        for part in self.at.split("/")[1:]:
            if not (found := children_at(value, part)):
                self.check_shape(value, part)
                if self.has_default:
                    return self.default
                raise BadValue(self.finds_nothing)
            (value,) = found
        return value


class Condition(Reference):
    """A reference to a boolean, or to a value that is compared with `equals` or `notEquals`."""

    equals: Any = Field(default=None, description="the step runs only if the value equals this one")
    not_equals: Any = Field(default=None, description="the step runs only if the value differs from this one")

    @field_validator("equals", "not_equals")
    @classmethod
    def _a_scalar(cls, equals: Any) -> Any:
        if not (isinstance(equals, str | int) or (isinstance(equals, float) and math.isfinite(equals))):
            raise ValueError(phrase("reference.equals", "must be a text, a number, true or false"))
        return equals

    @model_validator(mode="after")
    def _one_comparison(self) -> Self:
        if self.equals is not None and self.not_equals is not None:
            raise BadField(("notEquals",), phrase("reference.comparisons", "can't be combined with equals; remove one"))
        return self

    @property
    def comparison(self) -> str:
        """The name of the field that has its `operand`."""
        return "equals" if self.not_equals is None else "notEquals"

    @property
    def operand(self) -> Any:
        """The constant that the value is compared with; None if the value itself is a boolean."""
        return self.equals if self.not_equals is None else self.not_equals

    def holds(self, value: Any) -> bool:
        """Return whether the step runs, given the value that the condition points at. Raises BadValue."""
        if (operand := self.operand) is not None:
            compare = matches if self.not_equals is None else differs
            if (holds := compare(value, operand)) is not None:
                return holds
            found, has, given, needs = quoted(value), type_name(value), quoted(operand), type_name(operand)
            if self.not_equals is None:
                raise BadValue(phrase("reference.mismatch", MISMATCH, found, has, given, needs))
            raise BadValue(phrase("reference.not-mismatch", NOT_MISMATCH, found, has, given, needs))
        if not isinstance(value, bool):
            english = "{} is not a boolean; to compare another value, add `equals`"
            raise BadValue(phrase("reference.boolean", english, str(self)))
        return value


def reference_in(value: object) -> Reference | None:
    """Return the reference that a value of `params` is; None for a constant. Raises ValueError if it is malformed."""
    if isinstance(value, dict) and ("task" in value or "from" in value):
        return Reference.of(value)
    return None


def _depth(default: object) -> int:
    depth = 0
    while isinstance(default, dict):
        default, depth = default.get("default"), depth + 1
    return depth


def check_pointer(pointer: str) -> str:
    """Return a JSON pointer (RFC 6901) if it is valid. Raises ValueError."""
    if len(pointer) > 500 or not _POINTER.fullmatch(pointer):
        english = "{} is not a JSON pointer like /ref or /commits/0/id. In a name, write ~1 for / and ~0 for ~"
        raise ValueError(phrase("hook.pointer", english, repr(pointer[:70])))
    return pointer


def check_json(value: object) -> None:
    """Raise ValueError unless a constant can be stored as JSON."""
    try:
        json.dumps(value, ensure_ascii=False, allow_nan=False).encode()
    except (TypeError, ValueError, RecursionError) as error:
        raise ValueError(phrase("reference.json", "must be JSON: {}", str(error))) from None


def unescaped(part: str) -> str:
    """Return the key that one part of a pointer names."""
    return part.replace("~1", "/").replace("~0", "~")


def children_at(value: object, part: str) -> list[Any]:
    """Return what one part of a pointer finds in a value: a list of one item, or an empty list."""
    if isinstance(value, dict):
        name = unescaped(part)
        return [value[name]] if name in value else []
    if isinstance(value, list) and re.fullmatch("0|[1-9][0-9]{0,8}", part):
        return value[int(part) : int(part) + 1]
    return []
