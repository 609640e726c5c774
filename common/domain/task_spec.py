"""The fields of a task (`TaskSpec`), their limits and their checks. Import them from common.domain.task."""

import hashlib
import json
from collections.abc import Iterable
from functools import cache
from itertools import chain
from operator import itemgetter
from typing import Annotated, Any, Literal, Self

from pydantic import BaseModel, Field, ValidationInfo, field_validator, model_validator
from pydantic.alias_generators import to_camel

from common.domain.documents import DOCUMENT_CONFIG
from common.domain.fields import HIGHEST, MAX_DELAY, USUAL, Directory, Encoding, Instant, Memory, text_encoding
from common.domain.names import (
    EnvName,
    LabelName,
    LabelValue,
    Name,
    SecretName,
    StrategyName,
    TagName,
    TagValue,
    TaskId,
    TypeName,
    UserName,
)
from common.domain.notify import NotifyField
from common.domain.phrases import phrase
from common.domain.stage5.fields import LateAfter
from common.domain.stage5.files import BundleId
from common.domain.task_limits import CALL, LARGEST_OUTPUT, MAX_CONTENT, OUTPUT_LIMIT
from common.domain.text import INVISIBLE
from dts_client.conditions import FAILURE_WITHOUT_NEEDS
from dts_client.names import is_exception_name

TOO_LARGE_HINT = "Put larger data into a file that the task reads"
MAX_CHARACTER_BYTES = 4
"""The largest size of a character, in bytes."""
MAX_ARGUMENTS = 10_000
MAX_TIMEOUT = 30 * 86_400.0

_set = object.__setattr__
_LATER = (
    *("cwd", "script_encoding", "output_encoding", "needs", "limits", "notify", "kwargs"),
    *("user", "secrets", "secret_files", "reuse", "dependencies", "late_after", "sandbox", "max_lost", "files"),
    *("submits", "returns", "retry_on", "encoded"),
)
"""Fields added after the first release of digests. Unused ones are left out, so that old digests stay valid."""
_later = itemgetter(*_LATER)
_USUALLY_LEFT_OUT = {"task_id", "request_id", "project", "when", *_LATER}


class BadItem(ValueError):
    """An item of a list is invalid."""

    def __init__(self, number: int, why: str) -> None:
        super().__init__(why)
        self.number = number


class TaskSpec(BaseModel):
    """The fields of a task. Their JSON names are camelCase; unknown fields and wrong types are refused.

    `content` is a command for `sh -c`, a list of arguments (run without a shell), the text of a script or, for a CALL
    task, a function like `shop.billing:charge`. `args` are texts. For a CALL task `args` and `kwargs` are any JSON.
    `encoded` has the positions and names of those in which the client has marked values like UUIDs, to be rebuilt.
    `timeout` and `retry_delay` are in seconds. `output_limit` is how many bytes of output are kept per attempt: the
    first and last half, if there is more. `output_encoding` is the output's encoding, UTF-8 if empty. Only agents with
    all of its `labels` run it; `strategy` chooses among them, the scheduler's default if empty. `tags` are for finding
    tasks.

    The wait before retry n is `retry_delay` * 2 ** (n - 1), plus up to a quarter at random, but at most
    `max_retry_delay`. Without that field, the doubling ends at five minutes. With a `fixed` backoff the wait is always
    `retry_delay`. If a CALL task has `retry_on`, the names of exception classes, other exceptions are not retried.

    `memory` (in bytes) and `processes` (threads included) limit all processes of the task together. They can't exceed
    the agent's own limits per task. An agent that can't enforce them does not run the task.

    The task runs in the directory `cwd` on the agent's machine, by default in a new one. `script_encoding` is for
    scripts that are not UTF-8: encoding `content` with it gives the original bytes.

    The task starts at `start_at` at the earliest, or `delay` seconds after it was submitted. Tasks with a higher
    `priority` start first, but their advantage is limited (common.domain.fields.STEP). If the task has not
    started by `start_by`, or within `start_within` seconds after it could have, it is FAILED. Retries have
    no such deadline.

    `limits` maps keys to numbers: the task starts only while fewer than so many tasks with that key are with agents,
    whoever submitted them.

    A task with `needs`, the ids of other tasks, waits until all of them have ended. Then `when` decides whether it runs
    or is skipped (common.domain.workflows.dependencies).

    `notify` says who is notified when the task fails (common.domain.notify).

    With `reuse`, a CALL task runs in a long-lived worker process instead of a process of its own. With
    `dependencies="inline"`, a PYTHON script runs with the packages that its PEP 723 header names. With
    `dependencies="project"`, a SHELL, PYTHON or CALL task runs with the packages of the project in its `files`.

    Only stage 5 takes `user`, the account that runs the task, and `on_agent_lost="wait"`, with which the task keeps
    running while its agent is unreachable. So it is with `secrets` and `secret_files`, which map variables to the names
    of secrets: the variable gets the value, or the path of a private file with the value. And with `late_after`: a
    task that has not ended so many seconds after it was due is reported as late. And with `sandbox`, which keeps
    the task away from the other processes and files of its machine. And with `max_lost`, which replaces DTS_MAX_LOST,
    and also counts attempts that their agent stopped: with 1, only a retry starts the command again. And with
    `files`, the id of an uploaded bundle: each attempt gets a private copy of its files. And with `returns`, the
    format of the value that a command writes to the file $TASK_RETURN; with it, a function can return larger values.
    And with `submits`: each attempt gets a token with which it can submit tasks, and read those.
    """

    model_config = DOCUMENT_CONFIG

    name: Name = "task"
    type: TypeName = "SHELL"
    content: str | Annotated[list[str], Field(max_length=MAX_ARGUMENTS)]
    args: list[Any] = Field(default_factory=list, max_length=MAX_ARGUMENTS)
    kwargs: dict[str, Any] = Field(default_factory=dict, max_length=1000)
    env: dict[EnvName, str] = Field(default_factory=dict, max_length=1000)
    timeout: float = Field(default=3600.0, gt=0, le=MAX_TIMEOUT)
    retries: int = Field(default=0, ge=0, le=100)
    retry_delay: float = Field(default=1.0, ge=0, le=86_400)
    max_retry_delay: float | None = Field(default=None, ge=0, le=86_400)
    backoff: Literal["exponential", "fixed"] = "exponential"
    output_limit: int = Field(default=OUTPUT_LIMIT, ge=1024, le=LARGEST_OUTPUT)
    output_encoding: Encoding = ""
    on_agent_lost: Literal["requeue", "fail", "wait"] = "requeue"
    labels: dict[LabelName, LabelValue] = Field(default_factory=dict, max_length=20)
    strategy: StrategyName = ""
    tags: dict[TagName, TagValue] = Field(default_factory=dict, max_length=20)
    priority: int = Field(default=USUAL, ge=0, le=HIGHEST)
    start_at: Instant | None = None
    delay: float = Field(default=0.0, ge=0, le=MAX_DELAY)
    start_by: Instant | None = None
    start_within: float | None = Field(default=None, gt=0, le=MAX_DELAY)
    memory: Memory | None = None
    processes: int | None = Field(default=None, ge=1, le=1_000_000)
    cwd: Directory | None = None
    script_encoding: str = Field(default="", max_length=40)
    limits: dict[TagName, Annotated[int, Field(ge=1, le=1_000_000)]] = Field(default_factory=dict, max_length=10)
    needs: list[TaskId] = Field(default_factory=list, max_length=1000)
    when: Literal["success", "failure", "always"] = "success"
    notify: NotifyField | None = None
    user: UserName = ""
    secrets: dict[EnvName, SecretName] = Field(default_factory=dict, max_length=50)
    secret_files: dict[EnvName, SecretName] = Field(default_factory=dict, max_length=50)
    reuse: bool = False
    dependencies: Literal["inline", "project"] | None = None
    late_after: LateAfter | None = None
    sandbox: bool = False
    max_lost: int | None = Field(default=None, ge=1, le=1000)
    files: BundleId = ""
    submits: bool = False
    returns: Literal["json", "text", "lines"] | None = None
    retry_on: list[Annotated[str, Field(max_length=200)]] = Field(default_factory=list, max_length=50)
    encoded: list[Annotated[int, Field(ge=0)] | Annotated[str, Field(max_length=200)]] = Field(
        default_factory=list, max_length=MAX_ARGUMENTS + 1000
    )

    @property
    def secret_names(self) -> list[str]:
        """The names of all secrets that it uses, sorted."""
        return sorted({*self.secrets.values(), *self.secret_files.values()})

    @field_validator("content")
    @classmethod
    def _runnable(cls, content: str | list[str]) -> str | list[str]:
        if isinstance(content, list) and not content:
            raise ValueError("must not be an empty list")
        first = content[0] if isinstance(content, list) else content
        if not first.strip().strip(INVISIBLE):
            raise ValueError("must not be empty")
        _check_texts([content] if isinstance(content, str) else content)
        return content

    @field_validator("args")
    @classmethod
    def _texts(cls, args: list[Any], info: ValidationInfo) -> list[Any]:
        if info.data.get("type") == CALL:
            return args
        odd = next((number for number, value in enumerate(args) if not isinstance(value, str)), None)
        if odd is not None:
            raise BadItem(odd, f"must be text; only {CALL} tasks take other values")
        _check_texts(args)
        return args

    @field_validator("retry_on")
    @classmethod
    def _exceptions(cls, names: list[str]) -> list[str]:
        for number, name in enumerate(names):
            if not is_exception_name(name):
                english = "must be a built-in exception, or have its module, like urllib.error.URLError"
                raise BadItem(number, phrase("field.exception", english))
        return names

    @field_validator("labels", "tags", "limits", "secrets", "secret_files")
    @classmethod
    def _in_order(cls, labels: dict[str, Any]) -> dict[str, Any]:
        return dict(sorted(labels.items()))

    @field_validator("env")
    @classmethod
    def _sorted(cls, env: dict[str, str]) -> dict[str, str]:
        _check_texts(env.values())
        # Sorted, so that the same environment always gives the same digest.
        return dict(sorted(env.items()))

    @model_validator(mode="after")
    def _consistent(self) -> Self:
        # One validator for all: calling it takes pydantic longer than most of these checks.
        self._check_size()
        if self.script_encoding:
            self._check_encoding()
        if self.start_at or self.start_by:
            self._check_times()
        if self.needs or self.when == "failure":
            self._check_needs()
        if self.secrets or self.secret_files:
            self._check_variables()
        if self.reuse or self.dependencies or self.returns or self.retry_on or self.encoded:
            self._check_type()
        if self.dependencies:
            self._check_dependencies()
        return self

    def _check_type(self) -> None:
        installing = ["SHELL", "PYTHON", CALL] if self.dependencies == "project" else ["PYTHON"]
        for name, types in (("reuse", [CALL]), ("retry_on", [CALL]), ("encoded", [CALL]), ("dependencies", installing)):
            if getattr(self, name) and self.type not in types:
                english = "only {} tasks take it, and this task's type is {}"
                problem = phrase("field.other-type", english, ", ".join(types), self.type)
                raise ValueError(in_field(to_camel(name), problem))
        if self.type == CALL and self.returns not in (None, "json"):
            english = "a function always returns JSON: write `json`, or leave the field out"
            raise ValueError(in_field("returns", phrase("field.returns-json", english)))

    def _check_dependencies(self) -> None:
        if self.dependencies != "inline":
            return
        # Loaded late, because few tasks need its libraries.
        from common.domain.script_header import read_header

        try:
            read_header(self.content if isinstance(self.content, str) else "")
        except ValueError as error:
            raise ValueError(in_field("dependencies", error.args[0])) from None

    def _check_variables(self) -> None:
        both = self.secrets.keys() & self.secret_files.keys()
        if twice := both | self.env.keys() & {*self.secrets, *self.secret_files}:
            english = "the variable {} is set twice: keep it in only one of env, secrets and secretFiles"
            raise ValueError(phrase("field.variable-twice", english, min(twice)))

    def _check_size(self) -> None:
        if self.kwargs and self.type != CALL:
            raise ValueError(f"kwargs: only {CALL} tasks take them")
        args = [_call_json(self)] if self.type == CALL else self.args
        texts = [*([self.content] if isinstance(self.content, str) else self.content), *args]
        texts += chain.from_iterable(self.env.items())
        # Encoding all text would cost more than all other checks.
        if MAX_CHARACTER_BYTES * sum(map(len, texts)) > MAX_CONTENT:
            size = sum(len(text.encode()) for text in texts)
            if size > MAX_CONTENT:
                raise ValueError(
                    f"content, args and env are {size:,} bytes together; at most {MAX_CONTENT:,} are taken. "
                    f"{TOO_LARGE_HINT}"
                )

    def _check_encoding(self) -> None:
        # Not normalized, because stored digests include the original text.
        text_encoding(self.script_encoding)
        try:
            "".join(self.content).encode(self.script_encoding)
        except UnicodeError:
            raise ValueError(f"scriptEncoding: {self.script_encoding} lacks characters of the content") from None

    def _check_times(self) -> None:
        if self.start_at and self.delay:
            raise ValueError(phrase("field.two-starts", "startAt and delay can't be combined: give one of them"))
        if self.start_by and self.start_within is not None:
            raise ValueError(
                phrase("field.two-deadlines", "startBy and startWithin can't be combined: give one of them")
            )
        if self.start_by and self.start_at and self.start_by <= self.start_at:
            raise ValueError(phrase("field.never-starts", "startBy is not after startAt: it could never start"))

    def _check_needs(self) -> None:
        if not self.needs:
            raise ValueError(FAILURE_WITHOUT_NEEDS)
        if len(set(self.needs)) < len(self.needs):
            raise ValueError(in_field("needs", phrase("field.needs-twice", "names a task more than once")))

    @classmethod
    def trusted(cls, fields: dict[str, Any] | None = None, /, **values: Any) -> Self:
        """Create it from all fields, already validated. Faster than `model_construct`, and keeps `fields`."""
        values = fields or values
        spec = cls.__new__(cls)
        _set(spec, "__dict__", values)
        _set(spec, "__pydantic_fields_set__", _all_fields(cls))
        _set(spec, "__pydantic_extra__", None)
        _set(spec, "__pydantic_private__", None)
        return spec

    def given_priority(self) -> dict[str, int]:
        """Return that field if it was given, even as the default. A child inherits it otherwise. Internal."""
        return {"priority": self.priority} if "priority" in self.model_fields_set else {}

    def digest(self) -> str:
        """Return a short hash that is equal for equal requests, even if their JSON differs (F-MGR-03)."""
        if self.when == "success" and not any(_later(self.__dict__)):
            left_out = _USUALLY_LEFT_OUT
        else:
            left_out = {"task_id", "request_id", "project", *(name for name in _LATER if not getattr(self, name))}
            if self.when == "success":
                left_out.add("when")
        body = TaskSpec.__pydantic_serializer__.to_json(self, exclude=left_out)
        # The old default of 1 MiB, so that the digests of requests stored then still match.
        body = body.replace(b'"output_limit":%d' % OUTPUT_LIMIT, b'"output_limit":1048576', 1)
        return hashlib.blake2b(body, digest_size=12).hexdigest()


@cache
def _all_fields(model: type[BaseModel]) -> set[str]:
    """Return one set for all instances. They are frozen, and copies get their own."""
    return set(model.model_fields)


def _call_json(spec: TaskSpec) -> str:
    """Return the arguments of a CALL task as JSON. Raises ValueError if they can't be.

    Its content is checked by its executor, as agents may have another one of that name.
    """
    if not spec.args and not spec.kwargs:
        return "[[],{}]"
    try:
        text = json.dumps([spec.args, spec.kwargs], ensure_ascii=False, allow_nan=False, separators=(",", ":"))
        text.encode()
    except (TypeError, ValueError, RecursionError) as error:
        raise ValueError(f"args and kwargs must be JSON: {error}") from None
    return text


def _check_texts(texts: Iterable[str]) -> None:
    size = 0
    for text in texts:
        if "\0" in text:
            raise ValueError("must not contain NUL bytes: no program can be given them")
        try:
            size += len(text.encode())
        except UnicodeEncodeError:
            raise ValueError("must be valid Unicode (it has a lone surrogate)") from None
    if size > MAX_CONTENT:
        raise ValueError(f"is {size:,} bytes long; at most {MAX_CONTENT:,} are taken. {TOO_LARGE_HINT}")


def in_field(name: str, message: str) -> str:
    """Return an error message with the name of its field."""
    return phrase("in-field", "{}: {}", name, message)
