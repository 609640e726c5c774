"""The basic fields of a task (F-API-01), and how further ones are declared. Import them from common.domain.task."""

import json
from collections.abc import Iterable
from dataclasses import dataclass
from functools import cache
from itertools import chain
from typing import Annotated, Any, Literal, Self

from pydantic import BaseModel, Field, ValidationInfo, field_validator, model_validator
from pydantic.alias_generators import to_camel

from common.domain.parsing.field_types import (
    Encoding,
)
from common.domain.parsing.names import (
    EnvName,
    Name,
    TypeName,
)
from common.domain.parsing.validation import DOCUMENT_CONFIG, BadField
from common.domain.task_limits import CALL, DEFAULT_TIMEOUT, LARGEST_OUTPUT, MAX_CONTENT, OUTPUT_LIMIT
from common.text.decoding import INVISIBLE
from common.text.phrases import phrase

TOO_LARGE_HINT = "Put larger data into a file that the task reads"
MAX_CHARACTER_BYTES = 4
"""The largest size of a character, in bytes."""
MAX_ARGUMENTS = 10_000
MAX_TIMEOUT = 30 * 86_400.0

_set_attribute = object.__setattr__


class BadItem(ValueError):
    """An item of a list is invalid."""

    def __init__(self, number: int, why: str) -> None:
        super().__init__(why)
        self.number = number


@dataclass(frozen=True, slots=True, kw_only=True)
class FieldRules:
    """Declares a field of a task, as in `cwd: Annotated[str, FieldRules()] = ""`. Each new field needs this.

    How the field is stored, digested, placed and inherited follows from this and from its type.
    """

    stage: Literal[1, 5] = 1
    """With 5, earlier stages refuse it.

    The code that builds such a field into an agent adds it to `AgentProcess.supported_task_fields`.
    """
    read_by: Literal["all", "agents", "servers", "nobody"] = "all"
    """Who must know it. The leader chooses only such agents, and a task is refused until all servers know it."""
    child: Literal["refused", "free", "inherited"] = "refused"
    """Whether a task that another task submits may set it, or gets its parent's value (dts_client.inheritance)."""
    basic: bool = False
    """Whether every agent knows it, and every digest has it. Never set it for a new field.

    Digests omit any other field while it has its default, so stored digests stay valid when a field is added.
    """


_BASIC = FieldRules(basic=True, child="free")
_BASIC_FIELDS = dict.fromkeys((
    "name", "type", "content", "args", "env", "timeout", "retries", "retry_delay", "max_retry_delay", "backoff",
    "output_limit", "on_agent_lost", "strategy", "tags", "priority", "start_at", "delay", "start_by", "start_within",
    "memory", "processes",
), _BASIC)  # fmt: skip
"""Only these fields need no declaration."""


class BaseFields(BaseModel):
    """`content` is a command for bash, a list of arguments (run without a shell), or the text of a script.

    `args` are texts. A CALL task names a function like `shop.billing:charge`, and its `args` and `kwargs` are any JSON.

    `timeout` and `retry_delay` are in seconds. The wait before retry n is `retry_delay` * 2 ** (n - 1), plus up to a
    quarter at random, but at most `max_retry_delay`. Without that field, the doubling ends at five minutes. With a
    `fixed` backoff the wait is always `retry_delay`.

    `output_limit` is how many bytes of output are kept per attempt: the first and last half, if there is more.
    `output_encoding` is the output's encoding, UTF-8 if empty.

    With `on_agent_lost="wait"`, which only stage 5 takes, the task keeps running while its agent is unreachable.
    """

    # Only TaskSpec is ever created, so pydantic need not build its parts.
    model_config = DOCUMENT_CONFIG

    name: Name = "task"
    type: TypeName = "SHELL"
    content: str | Annotated[list[str], Field(max_length=MAX_ARGUMENTS)] = ""
    args: list[Any] = Field(default_factory=list, max_length=MAX_ARGUMENTS)
    kwargs: Annotated[dict[str, Any], FieldRules(read_by="nobody", child="free")] = Field(
        default_factory=dict, max_length=1000
    )
    env: dict[EnvName, str] = Field(default_factory=dict, max_length=1000)
    timeout: float = Field(default=DEFAULT_TIMEOUT, gt=0, le=MAX_TIMEOUT)
    retries: int = Field(default=0, ge=0, le=100)
    retry_delay: float = Field(default=1.0, ge=0, le=86_400)
    max_retry_delay: float | None = Field(default=None, ge=0, le=86_400)
    backoff: Literal["exponential", "fixed"] = "exponential"
    output_limit: int = Field(default=OUTPUT_LIMIT, ge=1024, le=LARGEST_OUTPUT)
    output_encoding: Annotated[Encoding, FieldRules(read_by="agents", child="free")] = ""
    on_agent_lost: Literal["requeue", "fail", "wait"] = "requeue"

    @field_validator("content")
    @classmethod
    def _validate_content(cls, content: str | list[str]) -> str | list[str]:
        if isinstance(content, list) and not content:
            raise ValueError("must not be an empty list")
        texts = [content] if isinstance(content, str) else content
        # `_check_content` decides about an empty text.
        if content and not texts[0].strip().strip(INVISIBLE):
            raise ValueError("must not be empty")
        _check_texts(texts)
        return content

    @field_validator("args")
    @classmethod
    def _validate_args(cls, args: list[Any], info: ValidationInfo) -> list[Any]:
        if info.data.get("type") == CALL:
            return args
        for index, value in enumerate(args):
            if not isinstance(value, str):
                raise BadItem(index, f"must be text; only {CALL} tasks take other values")
        _check_texts(args)
        return args

    @field_validator("env")
    @classmethod
    def _validate_env(cls, env: dict[str, str]) -> dict[str, str]:
        _check_texts(env.values())
        return sorted_by_key(env)

    @model_validator(mode="after")
    def _validate_together(self) -> Self:
        # One validator for all: calling it takes pydantic longer than most of these checks.
        self._check()
        return self

    def _check(self) -> None:
        """Raise ValueError if the fields don't fit together. Each group of fields extends this."""
        self._check_content()
        self._check_size()

    def _check_content(self) -> None:
        """Raise an error if the content is missing, or if a task that calls no function has `kwargs`."""
        if not self.content:
            why = phrase("pydantic.missing", "Field required")
            raise BadField(("content",), "must not be empty" if "content" in self.model_fields_set else why)
        if self.kwargs and self.type != CALL:
            raise ValueError(f"kwargs: only {CALL} tasks take them")

    def _check_size(self) -> None:
        """Raise ValueError if content, arguments and environment together exceed MAX_CONTENT bytes."""
        texts = [self.content] if isinstance(self.content, str) else list(self.content)
        if self.type == CALL or self.kwargs:
            texts.append(_call_json(self))
        else:
            texts += self.args
        texts += chain.from_iterable(self.env.items())
        # Encode the texts only if they could be too large, because that costs more than all other checks.
        if MAX_CHARACTER_BYTES * sum(map(len, texts)) > MAX_CONTENT:
            size = sum(len(text.encode()) for text in texts)
            if size > MAX_CONTENT:
                raise ValueError(
                    f"content, args and env are {size:,} bytes together; at most {MAX_CONTENT:,} are allowed. "
                    f"{TOO_LARGE_HINT}"
                )

    def _check_type(self, name: str, types: list[str]) -> None:
        """Raise ValueError if the field `name` is set, but the task's type is not one of `types`."""
        if getattr(self, name) and self.type not in types:
            english = "only {} tasks take it, and this task's type is {}"
            message = phrase("field.other-type", english, ", ".join(types), self.type)
            raise ValueError(in_field(to_camel(name), message))

    @classmethod
    def trusted(cls, fields: dict[str, Any] | None = None, /, **values: Any) -> Self:
        """Create an instance from all its fields, without validating them. Faster than `model_construct`.

        The dict `fields` is not copied: it becomes the object's `__dict__`, so don't change it afterwards.
        """
        values = fields or values
        spec = cls.__new__(cls)
        _set_attribute(spec, "__dict__", values)
        # All instances can share one set of names: they are frozen, and pydantic gives a copy its own set.
        _set_attribute(spec, "__pydantic_fields_set__", _field_names(cls))
        _set_attribute(spec, "__pydantic_extra__", None)
        _set_attribute(spec, "__pydantic_private__", None)
        return spec


def declarations(model: type[BaseFields]) -> dict[str, FieldRules]:
    """Return the declaration of each field, by its name in Python."""
    fields = model.model_fields
    declared = dict(_BASIC_FIELDS)
    for name, info in fields.items():
        for annotation in info.metadata:
            if isinstance(annotation, FieldRules):
                declared[name] = annotation
        if name not in declared:
            raise TypeError(f"{name}: declare this field of a task as `Annotated[its whole type, FieldRules()]`")
    return {name: declared[name] for name in fields}


def sorted_by_key(values: dict[str, Any]) -> dict[str, Any]:
    """Sort the value of a field, so that equal requests have equal digests."""
    return dict(sorted(values.items()))


@cache
def _field_names(model: type[BaseModel]) -> set[str]:
    """Return the names of a model's fields. The set is cached and shared, so don't change it."""
    return set(model.model_fields)


def _call_json(spec: BaseFields) -> str:
    """Return the arguments of a CALL task as JSON. Raises ValueError if they are not valid JSON values.

    The task's content is checked only by its executor, because an agent may have a custom executor for CALL tasks.
    """
    if not spec.args and not spec.kwargs:
        return "[[],{}]"
    try:
        text = json.dumps([spec.args, spec.kwargs], ensure_ascii=False, allow_nan=False, separators=(",", ":"))
        text.encode()  # raises for a lone surrogate, which `dumps` accepts
    except (TypeError, ValueError, RecursionError) as error:
        raise ValueError(f"args and kwargs must be JSON: {error}") from None
    return text


def _check_texts(texts: Iterable[str]) -> None:
    """Raise ValueError if a text can't be passed to a program, or if all together exceed MAX_CONTENT bytes."""
    size = 0
    for text in texts:
        if "\0" in text:
            raise ValueError("must not contain NUL bytes: no program can be given them")
        try:
            size += len(text.encode())
        except UnicodeEncodeError:
            raise ValueError("must be valid Unicode (it has a lone surrogate)") from None
    if size > MAX_CONTENT:
        raise ValueError(f"is {size:,} bytes long; at most {MAX_CONTENT:,} are allowed. {TOO_LARGE_HINT}")


def in_field(name: str, message: str) -> str:
    """Return an error message with the name of its field."""
    return phrase("in-field", "{}: {}", name, message)
