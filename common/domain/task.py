"""The data types of a task: its fields (`TaskSpec`), a request to run it (`Submission`), and its state (`Task`)."""

import hashlib
import inspect
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Any, Self

from pydantic import ConfigDict, ValidationError, field_validator
from pydantic.alias_generators import to_camel
from pydantic_core import ErrorDetails

from common.domain.errors import BadText, InvalidTask
from common.domain.parsing.coercion import coerce, first_valid, parse_json
from common.domain.parsing.names import ONLY_JOBS, WORKFLOW_FIELDS, RequestId, TaskId, error_message
from common.domain.parsing.validation import in_step, similar_fields, spelling_among
from common.domain.result import Result
from common.domain.status import Status
from common.domain.task_fields import (
    BadItem,
    BaseFields,
    in_field,
)
from common.domain.task_limits import MAX_CONTENT, OUTPUT_LIMIT
from common.features.task_hooks import DECLARED, AllFields, JobRun, RequestFields, Stage5State
from common.text.decoding import json_document
from common.text.syntax.values import BadSyntax, DuplicateKey
from dts_client.checkpoints import TaskProgress

MAX_ERROR_LENGTH = 200
"""The longest error message, in characters. Invalid values can be very long, and errors go into logs."""
_MAX_ERRORS_SHOWN = 10

MAX_NEEDS = 100
"""How many names a task may list in `needs`. One of them can stand for many tasks."""
DEFAULTS = {name: info.get_default(call_default_factory=True) for name, info in AllFields.model_fields.items()}
"""Don't change its lists and dicts."""
_OMITTED_FIELDS = {name for name, rules in DECLARED.items() if not rules.basic}
"""The fields that a digest has only if they are set."""
_values_of_omitted_fields = itemgetter(*_OMITTED_FIELDS)
_OMITTED_DEFAULTS = _values_of_omitted_fields(DEFAULTS)
CONTENT_OR_HTTP: dict[str, Any] = {"if": {"required": ["http"]}, "else": {"required": ["content"]}}
"""A part of the JSON schema of tasks."""
_REQUEST_FIELDS = {"task_id", "request_id", "project"}


def _add_description(schema: dict[str, Any], model: type) -> None:
    """Describe TaskSpec in its JSON schema by the docstrings of all its groups of fields."""
    schema.update(CONTENT_OR_HTTP)
    if model is TaskSpec:
        base_classes = reversed(AllFields.__mro__[1:])
        groups = [base for base in base_classes if issubclass(base, BaseFields)]
        docstrings = [inspect.getdoc(group) or "" for group in (AllFields, *groups)]
        schema["description"] = "\n\n".join(docstrings)


class TaskSpec(AllFields):
    """The fields of a task. task_fields.py has the basic ones; task_options.py and the features add the others."""

    model_config = ConfigDict(json_schema_extra=_add_description)

    def given_retries(self) -> dict[str, int]:
        """Return the field `retries` if it was set to 0. That turns retries off on purpose, despite a `retryDelay`."""
        return {"retries": 0} if not self.retries and "retries" in self.model_fields_set else {}

    def digest(self) -> str:
        """Return a short hash that is equal for equal requests, even if their JSON differs (F-MGR-03)."""
        values = self.__dict__
        # Most fields are omitted if they have their defaults, so that a new field changes no stored digest.
        omitted = _OMITTED_FIELDS
        # Most tasks set none of them, which one comparison shows.
        if _values_of_omitted_fields(values) != _OMITTED_DEFAULTS:
            omitted = {name for name in _OMITTED_FIELDS if values[name] == DEFAULTS[name]}
        # Use the serializer of TaskSpec even for a Submission, so that only the task's own fields count.
        body = TaskSpec.__pydantic_serializer__.to_json(self, exclude=omitted | _REQUEST_FIELDS)
        # Hash the default output limit as 1 MiB, its value in older releases, so that their digests still match.
        body = body.replace(b'"output_limit":%d' % OUTPUT_LIMIT, b'"output_limit":1048576', 1)
        return hashlib.blake2b(body, digest_size=12).hexdigest()


class Submission(RequestFields, TaskSpec):
    """A request to run a task, from a client or from a message pushed into the queue.

    `task_id` is chosen by the client or, if None, by dts. With a `request_id`, repeating a request is safe (F-MGR-03).
    """

    task_id: TaskId | None = None
    request_id: RequestId | None = None

    @field_validator("needs")
    @classmethod
    def _limit_needs(cls, needs: list[str]) -> list[str]:
        if len(needs) > MAX_NEEDS:
            raise ValueError(f"names {len(needs)} tasks; at most {MAX_NEEDS} are allowed")
        return needs

    def as_request(self) -> dict[str, Any]:
        """Return the submission as a JSON object, without defaults, except a priority or retries that were set."""
        return self.model_dump(by_alias=True, exclude_defaults=True) | self.given_priority() | self.given_retries()

    def digest(self) -> str:
        """Return a short hash of this request, by which the store recognizes a repeated submission in one project."""
        # A retried parent task submits its child tasks again, perhaps with other files or another priority.
        # These must count as repeats. So `_as_digested` returns a copy of the request without those differences.
        normalized_request, project_suffix = self._as_digested(self.task_id)
        return TaskSpec.digest(normalized_request) + project_suffix

    @classmethod
    def parse(cls, raw: bytes | str) -> Self:
        """Read untrusted JSON.

        Raises InvalidTask, which names each invalid field. Depth, size and encoding are limited,
        so no input can use up memory or time.
        """
        if len(raw) > 2 * MAX_CONTENT:
            raise InvalidTask(f"the message is {len(raw):,} bytes long; at most {2 * MAX_CONTENT:,} are allowed")
        try:
            text: bytes | str
            if isinstance(raw, str):
                text = raw.removeprefix("\ufeff")
            else:
                text = json_document(raw, "the message")
        except BadText as error:
            raise InvalidTask(f"not JSON: {error}") from None
        return _build_or_raise_invalid(lambda: parse_json(cls, text))

    @classmethod
    def of(cls, **values: Any) -> Self:
        """Create a submission from Python values. Raises InvalidTask, like `parse`."""

        def build() -> Any:
            # Most values are valid as they are, so they are coerced only if the first try fails.
            return first_valid(lambda: cls(**values), lambda: cls(**coerce(values, cls)))

        submission: Self = _build_or_raise_invalid(build)
        return submission


@dataclass(frozen=True, slots=True)
class DependencyResult:
    """How a task ended, for the tasks that need it."""

    name: str
    """Its name in the workflow of both tasks, or else its id."""
    status: Status
    exit_code: int | None
    output: bytes
    """The end of its output."""


@dataclass(frozen=True)
class Task(Stage5State):
    """The state of a task in the store. Times are ISO 8601 text in UTC, or empty."""

    task_id: str
    spec: TaskSpec
    status: Status
    attempt: int = 0
    agent: str = ""
    boot: str = ""
    failures: int = 0
    """How many of its retries have been used."""
    lost: int = 0
    """How many agents were lost while running it."""
    cancel_requested: bool = False
    request_id: str = ""
    result: Result | None = None
    created_at: str = ""
    updated_at: str = ""
    due_at: str = ""
    """The earliest time of its next start; empty if it may start at once."""
    expires_at: str = ""
    """The deadline for its first start; empty without one."""
    started_at: str = ""
    finished_at: str = ""
    truncated: tuple[str, ...] = ()
    """Which of content, args and env are shortened, as in lists of tasks."""
    workflow: str = ""
    """The id of its workflow; empty if it was submitted alone."""
    traceparent: str = ""
    """The trace context of the request that submitted it (common.domain.tracing); empty without one."""
    needed: Sequence[DependencyResult] = ()
    """The results of the tasks that it needs. Only agents get this, with the permission to start."""
    waiting: str = ""
    """Why it waits, as last stored by the leading scheduler; empty if it does not wait or the reason is unknown."""
    tracestate: str = ""
    """The data of tracing vendors that came with `traceparent`. Only agents get this."""
    wait_until: str = ""
    """While it runs with `onAgentLost: wait`: until when dts would wait for its agent. Otherwise empty."""
    unreachable_since: str = ""
    """While dts waits for its agent: since when that is unreachable. Otherwise empty."""
    job: JobRun | None = None
    """Its job, if it is a run of one, or a task of such a run."""
    progress: TaskProgress | None = field(default=None, kw_only=True)
    """The last value that an attempt has written to $TASK_PROGRESS."""

    def as_submission(self) -> Submission:
        """Return the request for this task, with its id, project and job."""
        request_fields = {"task_id": self.task_id, "request_id": None, "project": self.project}
        # The spec was validated when it was submitted, so its fields (`vars`) are taken without another check.
        submission = Submission.trusted(vars(self.spec) | request_fields)
        return submission.as_run(self.job)


def _build_or_raise_invalid[S](build: Callable[[], S]) -> S:
    """Return what `build` returns. Raises InvalidTask instead of the errors of pydantic and of the JSON parser."""
    try:
        return build()
    except DuplicateKey as error:
        raise InvalidTask(str(error)) from None
    except ValidationError as error:
        messages = [_shortened(_error_message(detail)) for detail in error.errors()[:_MAX_ERRORS_SHOWN]]
        if len(messages) == 1:
            # Pass the message itself, so that a Phrase keeps its id and can be translated.
            raise InvalidTask(messages[0]) from None
        raise InvalidTask("; ".join(messages)) from None
    except (BadSyntax, UnicodeError, RecursionError) as error:
        raise InvalidTask(f"not JSON: {error}") from None


def _shortened(text: str) -> str:
    """Cut a text to MAX_ERROR_LENGTH characters, with a mark at the cut."""
    if len(text) <= MAX_ERROR_LENGTH:
        return text
    return f"{text[: MAX_ERROR_LENGTH - 3]}..."


def _error_message(detail: ErrorDetails) -> str:
    cause = detail.get("ctx", {}).get("error")
    location = (*detail["loc"], *getattr(cause, "path", ()))
    # pydantic's location also names the members of a union type.
    parts = [str(part) for part in location if part not in ("str", "list[str]")]
    path = _shortened(".".join(parts))
    if isinstance(cause, BadItem):
        path = f"{path}.{cause.number}"
    if path in WORKFLOW_FIELDS:
        return f"{path!r} is a field of tasks in workflows: submit a workflow with this task"
    if path == "approval":
        return f"{path!r} is not a field of a task{ONLY_JOBS}"
    if detail["type"] == "extra_forbidden":
        return f"{path!r} is not a field of a task{_suggestion(path, detail['input'])}"
    message = error_message(detail)
    key_is_invalid = location[-1:] == ("[key]",)
    if key_is_invalid:
        key = _shortened(str(location[-2]))
        return f"{location[0]}: the name {key!r} {message}"
    if not path:
        return message
    return in_field(path, message)


def _suggestion(name: str, value: object) -> str:
    known = [to_camel(field) for field in Submission.model_fields]
    if spelling := spelling_among(name, value, known):
        return f" (did you mean {spelling}?)"
    if spelling := spelling_among(name, value, WORKFLOW_FIELDS):
        return in_step(spelling)
    if similar := similar_fields(name, known):
        return f" (did you mean {similar[0]!r}?)"
    return ""
