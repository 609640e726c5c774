"""References from a step to a value: {from: PARAMETER} or {task: STEP}, with a JSON pointer in `at`. Internal."""

import math
import re
from typing import Any, Self

from pydantic import BaseModel, ConfigDict, Field, ValidationError, field_validator, model_validator

from common.domain.names import error_message
from common.domain.phrases import phrase
from common.domain.validation import DOCUMENT_CONFIG, BadField

ITEM = "item"
"""The parameter that has the item in a step with `forEach`."""
_POINTER = re.compile(r"(?:/(?:[^/~]|~[01])*)+")


class BadValue(ValueError):
    """A value does not fit the reference to it. The message never quotes the value."""


class Reference(BaseModel):
    """The value that a step returns, or a parameter of the job."""

    model_config = DOCUMENT_CONFIG | ConfigDict(alias_generator=lambda name: "from" if name == "param" else name)

    task: str = Field(default="", max_length=100, description="the step whose returned value it is")
    param: str = Field(default="", max_length=100, description="a parameter of the job, or `item` with forEach")
    at: str = Field(default="", description="a JSON pointer to a part of the value, like /tag")

    @field_validator("at")
    @classmethod
    def _a_pointer(cls, at: str) -> str:
        return at and check_pointer(at)

    @model_validator(mode="after")
    def _one_source(self) -> Self:
        if bool(self.task) == bool(self.param):
            raise ValueError(phrase("reference.source", "a reference has either `task: STEP` or `from: PARAMETER`"))
        return self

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
            why = phrase("reference.field", "is not a field of this reference, which takes {}", known)
        raise BadField(tuple(map(str, detail["loc"])), why)

    def __str__(self) -> str:
        return "{" + ", ".join(f"{name}: {value}" for name, value in self.document().items()) + "}"

    def document(self) -> dict[str, Any]:
        """Return it as it is written. `of` reads that."""
        return self.model_dump(by_alias=True, exclude_defaults=True)

    def select(self, value: Any) -> Any:
        """Return the part of its source's value that it points at. Raises BadValue if there is none."""
        for part in self.at.split("/")[1:]:
            if not (found := children_at(value, part)):
                english = "the value of {} has nothing at {}"
                raise BadValue(phrase("reference.nothing", english, repr(self.task or self.param), self.at))
            (value,) = found
        return value


class Condition(Reference):
    """A reference to a boolean, or to a value that is compared with `equals`."""

    equals: Any = Field(default=None, description="the step runs only if the value equals this one")

    @field_validator("equals")
    @classmethod
    def _a_scalar(cls, equals: Any) -> Any:
        if not (isinstance(equals, str | int) or (isinstance(equals, float) and math.isfinite(equals))):
            raise ValueError(phrase("reference.equals", "must be a text, a number, true or false"))
        return equals

    def holds(self, value: Any) -> bool:
        """Return whether the step runs, given the whole value of its source. Raises BadValue."""
        value = self.select(value)
        if self.equals is not None:
            return bool(value == self.equals) and isinstance(value, bool) == isinstance(self.equals, bool)
        if not isinstance(value, bool):
            english = "{} is not a boolean; to compare another value, add `equals`"
            raise BadValue(phrase("reference.boolean", english, str(self)))
        return value


def reference_in(value: object) -> Reference | None:
    """Return the reference that a value of `params` is; None for a constant. Raises ValueError if it is malformed."""
    if isinstance(value, dict) and ("task" in value or "from" in value):
        return Reference.of(value)
    return None


def check_pointer(pointer: str) -> str:
    """Return a JSON pointer (RFC 6901) if it is valid. Raises ValueError."""
    if len(pointer) > 500 or not _POINTER.fullmatch(pointer):
        english = "{} is not a JSON pointer like /ref or /commits/0/id. In a name, write ~1 for / and ~0 for ~"
        raise ValueError(phrase("hook.pointer", english, repr(pointer[:70])))
    return pointer


def children_at(value: object, part: str) -> list[Any]:
    """Return what one part of a pointer finds in a value: a list of one item, or an empty list."""
    if isinstance(value, dict):
        name = part.replace("~1", "/").replace("~0", "~")
        return [value[name]] if name in value else []
    if isinstance(value, list) and re.fullmatch("0|[1-9][0-9]{0,8}", part):
        return value[int(part) : int(part) + 1]
    return []
