"""Converts tasks to and from their Redis hashes. All fields are readable text."""

import json
from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache
from operator import itemgetter
from typing import Any, NamedTuple

from pydantic.alias_generators import to_camel
from pydantic_core import from_json

from common.domain.errors import CorruptTask
from common.domain.output import as_bytes, is_complete
from common.domain.records import from_values
from common.domain.result import Reason, Result
from common.domain.status import FINAL, STATUSES, Status
from common.domain.task import DEFAULTS, Submission, Task, TaskSpec
from common.domain.task_limits import OUTPUT_LIMIT
from common.domain.tracing import caller, remember_trace, trace_id_of
from common.features import store_hooks
from common.store.dependencies import (
    DEPENDENCY_RESULTS_FIELD,
    decode_dependency_results,
    describe_dependency_wait,
    describe_limit_wait,
)
from common.store.progress import decode_stored_progress, relies_on_progress
from common.store.stored_types import stored_type
from common.text.formatting import compact_json
from common.text.phrases import decode_phrases, with_phrases
from dts_client.status import exception_of

encode_job = store_hooks.encode_job
decode_job = store_hooks.decode_job


def encode_submission(submission: Submission) -> list[str]:
    """Convert a request to a flat list of fields and values for HSET. Some fields are left out if they are not used."""
    flat = [
        "name", submission.name,
        "type", submission.type,
        "timeout", _encode_number(submission.timeout),
        "retries", str(submission.retries),
        "retryDelay", _encode_number(submission.retry_delay),
        "outputLimit", str(submission.output_limit),
        "onAgentLost", submission.on_agent_lost,
    ]  # fmt: skip
    if isinstance(submission.content, str):
        flat += ["content", submission.content]
    else:
        # `argv` distinguishes a list from a text that looks like one.
        flat += ["content", compact_json(submission.content), "argv", "1"]
    if traceparent := caller.get().traceparent:
        # The trace is not a field of the request, so a request that is repeated in another trace is still the same.
        flat += ["traceparent", traceparent]
        if tracestate := caller.get().tracestate:
            flat += ["tracestate", tracestate]
    if relies_on_progress(submission):
        flat += ["usesProgress", "1"]
    # Append the fields of optional features: the task's project, its job, and how far its submitter is trusted.
    store_hooks.add_feature_fields(submission, flat)
    values = submission.__dict__
    # Two projects may give their concurrency limits or rate limits the same name, so the project becomes a prefix.
    for name in store_hooks.FIELDS_WITH_LIMIT_NAMES:
        if values[name]:
            prefixed = {store_hooks.stored_key(submission.project, key): value for key, value in values[name].items()}
            values = values | {name: prefixed}
    optional_values = _get_optional_values(values)
    # One comparison saves the loop over all optional fields if none of them is set.
    if optional_values != _OPTIONAL_DEFAULTS:
        flat += _encode_optional(optional_values)
    return flat


def decode_error(fields: Mapping[str, str]) -> str:
    """Return the error text of a task.

    If translation ids are stored with it, the text is a Phrase: a subclass of str that can be translated.
    """
    error = fields.get("error", "")
    message_ids = fields.get("errorIds")
    if not message_ids:
        return error
    # `str` leaves a Phrase unchanged.
    return str(with_phrases(error, decode_phrases(message_ids)))


def _encode_optional(values: Sequence[Any]) -> list[str]:
    """Return the names and texts of those values of _OPTIONAL_FIELDS that differ from their defaults."""
    flat = []
    for (name, field), value in zip(_OPTIONAL_FIELDS.items(), values, strict=True):
        if value != field.default:
            flat += [name, field.encode(value)]
    return flat


def decode_task(fields: dict[str, str]) -> Task:
    """Read a task from its hash. Raises CorruptTask if a field is invalid; unknown fields are ignored."""
    try:
        truncated: tuple[str, ...] = ()
        # When many tasks are listed, the store shortens long values, and adds a field "truncated:<name>" for each.
        if not fields.keys().isdisjoint(_FIELD_BY_TRUNCATION_FLAG):
            truncated = tuple(name for flag, name in _FIELD_BY_TRUNCATION_FLAG.items() if flag in fields)
            # A shortened value may end in the middle of its JSON, so make it readable again.
            repaired = {name: _repair_cut_value(fields[name], is_json=_is_json(name, fields)) for name in truncated}
            fields = fields | repaired
        get = fields.get
        if get(store_hooks.SHARED):
            # Parts of kwargs and env are stored with the task's workflow and were not read, so both are incomplete.
            truncated = tuple(dict.fromkeys((*truncated, "kwargs", "env")))
        task_id = fields["taskId"]
        traceparent = get("traceparent", "")
        if traceparent:
            remember_trace(task_id, trace_id_of(traceparent))
        request_id = get("requestId", "")
        if get("project"):
            # The id is stored as "<project>=<id>", so that it counts only within its project.
            _project, _, request_id = request_id.partition("=")
        values: dict[str, Any] = {
            "task_id": task_id,
            "spec": _decode_spec(fields),
            "request_id": request_id,
            "truncated": truncated,
            "traceparent": traceparent,
        }
        values |= _decode_state(fields)
        # The attributes of optional features, like the task's project, job and secrets.
        values |= store_hooks.decode_feature_attributes(fields)
        return from_values(Task, values)
    except (KeyError, ValueError, TypeError, RecursionError) as error:
        problems = _describe_invalid_fields(fields, error)
        raise CorruptTask(f"task {fields.get('taskId', '?')!r} can't be read back: {problems}") from error


def _decode_state(fields: dict[str, str]) -> dict[str, Any]:
    """Return the attributes of Task that say how far it has come. Those that its hash lacks are left out."""
    status = STATUSES[fields["status"]]
    state: dict[str, Any] = {
        "status": status,
        "attempt": int(fields["attempt"]),
        "created_at": fields["createdAt"],
        "updated_at": fields["updatedAt"],
    }
    for name in fields.keys() & _OPTIONAL_STATE.keys():
        attribute, decode = _OPTIONAL_STATE[name]
        state[attribute] = decode(fields[name])
    if status in FINAL or fields.get("reason"):
        state["result"] = _decode_result(fields, status)
    if status == "PENDING":
        state["waiting"] = _waiting_reason(fields)
    if "progress" in fields:
        state["progress"] = decode_stored_progress(fields)
    return state


def _decode_count(text: str) -> int:
    return int(text or 0)


_OPTIONAL_STATE: dict[str, tuple[str, Callable[[str], object]]] = {
    "agent": ("agent", str),
    "boot": ("boot", str),
    "failures": ("failures", _decode_count),
    "lost": ("lost", _decode_count),
    "cancelRequested": ("cancel_requested", lambda text: text == "1"),
    "dueAt": ("due_at", str),
    "expiresAt": ("expires_at", str),
    "startedAt": ("started_at", str),
    "finishedAt": ("finished_at", str),
    "workflow": ("workflow", str),
    "tracestate": ("tracestate", str),
    DEPENDENCY_RESULTS_FIELD: ("needed", decode_dependency_results),
}
"""The fields that a hash may lack, each with its attribute of Task and the function that reads it."""
_FIELD_BY_TRUNCATION_FLAG = {
    f"truncated:{name}": name for name in ("content", "http", "args", "kwargs", "env", "returned")
}
"""The fields that lists of tasks shorten, by the name of the field that marks them as shortened (summaries.lua)."""


def _is_json(name: str, fields: dict[str, str]) -> bool:
    """Return whether a shortened field is JSON. `content` is JSON only if it is a list, which `argv` marks."""
    return name != "content" or "argv" in fields


def _repair_cut_value(text: str, *, is_json: bool) -> str:
    """Repair a value that was cut at any byte: remove an incomplete character, and close JSON."""
    text = as_bytes(text).decode(errors="ignore")
    if is_json:
        return compact_json(from_json(text, allow_partial="trailing-strings"))
    if not text.strip():
        # The content of a task must not be blank.
        return "..."
    return text


def _waiting_reason(fields: dict[str, str]) -> str:
    """Return why a task waits: for a dependency, an approval or a limit, or else the reason that the leader stored."""
    if "waitsFor" in fields:
        dependency_id = fields["waitsFor"]
        # If runs must not overlap, this is the earlier run that has to end first.
        earlier_run = fields.get("behind", "")
        return describe_dependency_wait(dependency_id, fields.get("workflow", ""), behind=earlier_run)
    # An optional feature, such as approvals, may hold the task back.
    if reason := store_hooks.waiting_reason(fields):
        return reason
    if "limitedBy" in fields:
        return describe_limit_wait(fields["limitedBy"])
    try:
        because = json.loads(fields["waiting"])["because"]
        # Attach the stored translation ids to the English text.
        return str(with_phrases(because, decode_phrases(fields.get("waitingIds"))))
    except ValueError, KeyError, TypeError:
        return ""


_ALWAYS_STORED = ("name", "type", "timeout", "retries", "retryDelay", "outputLimit", "onAgentLost")
"""The fields of a TaskSpec that are stored even if they have their default values."""
_PLACEMENT_STATE = ("status", "attempt", "createdAt", "updatedAt", "failures", "lost", "requestId", "traceparent")
_REQUIREMENT_FIELDS = (*_ALWAYS_STORED, "labels", "strategy", "memory", "processes", *store_hooks.BRIEF_SPEC)
PLACEMENT_FIELDS = (*_PLACEMENT_STATE, *store_hooks.BRIEF_STATE, *_REQUIREMENT_FIELDS)
"""The fields that the scheduler reads of every task, in order to choose an agent for it."""
_TRUST_AND_PROJECT_START = len(_PLACEMENT_STATE)
_REQUIREMENTS_START = len(PLACEMENT_FIELDS) - len(_REQUIREMENT_FIELDS)


def decode_for_placement(task_id: str, values: Sequence[str]) -> Task:
    """Create a task with only what the scheduler needs to choose an agent, from the stored values of PLACEMENT_FIELDS.

    If the values are invalid, defaults are used. Tasks with the same requirements share one `spec`, because creating a
    spec takes longer than everything else here.
    """
    # `values` has three parts: the task's state; whether it is trusted, and its project; its requirements.
    state = values[:_TRUST_AND_PROJECT_START]
    status, attempt, created_at, updated_at, failures, lost, request_id, traceparent = state
    trust_and_project = store_hooks.decode_trust_and_project(
        tuple(values[_TRUST_AND_PROJECT_START:_REQUIREMENTS_START])
    )
    requirements = values[_REQUIREMENTS_START:]
    try:
        if not (created_at and updated_at):
            raise ValueError("its times are missing")
        task = Task(
            task_id,
            _spec_without_content(tuple(requirements)),
            STATUSES[status],
            int(attempt),
            failures=int(failures or 0),
            lost=int(lost or 0),
            request_id=request_id,
            created_at=created_at,
            updated_at=updated_at,
            traceparent=traceparent,
            **trust_and_project,
        )
    except KeyError, ValueError, TypeError, RecursionError:
        return Task(task_id, TaskSpec(content="unreadable"), Status.PENDING, project=trust_and_project["project"])
    if traceparent:
        remember_trace(task_id, trace_id_of(traceparent))
    return task


@lru_cache(1024)
def _spec_without_content(requirements: tuple[str, ...]) -> TaskSpec:
    """Return a TaskSpec that has only what a task requires of its agent, and an empty command."""
    fields = {name: value for name, value in zip(_REQUIREMENT_FIELDS, requirements, strict=True) if value}
    # Placement needs to know which parameters are passed as files. "paramFiles" is a small copy of kwargs for that,
    # without the values, which can be large.
    kwargs_without_values = fields.get("paramFiles", "")
    return _decode_spec({"content": "", "kwargs": kwargs_without_values, **fields})


_REQUIRED_FIELDS = (
    "taskId",
    *_ALWAYS_STORED[:2],
    "content",
    "status",
    "attempt",
    "createdAt",
    "updatedAt",
    *_ALWAYS_STORED[2:],
)


def _parse_json(text: str) -> object:
    """Parse JSON. pydantic's parser is faster than Python's, but refuses lone surrogates and deep nesting."""
    try:
        return from_json(text)
    except ValueError, TypeError:
        return json.loads(text)


def _describe_invalid_fields(fields: dict[str, str], error: Exception) -> str:
    """Return a text that names the missing and invalid fields, for the person who repairs them."""
    problems = [f"{name} is missing" for name in _REQUIRED_FIELDS if name not in fields]
    decoders = dict(_DECODERS)
    if "argv" in fields:
        decoders["content"] = json.loads
    for name, decode in decoders.items():
        if not _can_decode(decode, fields.get(name, "")):
            problems.append(f"{name} is {fields[name][:50]!r}")
    return "; ".join(problems) or repr(error)


def _can_decode(decode: Callable[[str], object], text: str) -> bool:
    try:
        return not text or decode(text) is not None
    except ValueError, RecursionError:
        return False


def _decode_spec(fields: dict[str, str]) -> TaskSpec:
    """Read the submitted fields of a task from its hash."""
    values = _decode_common_fields(_get_common_fields(fields)).copy()
    values["name"] = fields["name"]
    if "argv" in fields:
        values["content"] = _parse_json(fields["content"])
    else:
        values["content"] = fields["content"]
    # Each task has its own lists and dicts.
    for name, container_type in _CONTAINER_FIELDS:
        values[name] = container_type()
    for name in fields.keys() & _OPTIONAL_FIELDS.keys():
        if text := fields[name]:
            attribute = _OPTIONAL_FIELDS[name].attribute
            values[attribute] = _DECODERS[name](text)
    # The names of concurrency limits and rate limits are stored with the project as a prefix, which users don't see.
    for name in store_hooks.FIELDS_WITH_LIMIT_NAMES:
        if values[name]:
            values[name] = {store_hooks.without_project_prefix(key): value for key, value in dict(values[name]).items()}
    # Don't validate the values again: `submit` has done that, and it would take longer than the rest of taking a task.
    return TaskSpec.trusted(values)


_get_common_fields = itemgetter("type", "timeout", "retries", "retryDelay", "outputLimit", "onAgentLost")


@lru_cache(256)
def _decode_common_fields(stored: tuple[str, ...]) -> dict[str, Any]:
    """Return the values of a TaskSpec that most tasks have in common. The dict is cached, so don't change it."""
    type_, timeout, retries, retry_delay, output_limit, on_agent_lost = stored
    return DEFAULTS | {
        "type": type_,
        "timeout": float(timeout),
        "retries": int(retries),
        "retry_delay": float(retry_delay),
        "output_limit": int(output_limit),
        "on_agent_lost": on_agent_lost,
    }


def _decode_result(fields: dict[str, str], status: Status) -> Result:
    """Read the result of a task's last attempt from its hash."""
    reason = fields.get("reason")
    exit_code = fields.get("exitCode")
    output = fields.get("result", "")
    output_bytes = int(fields.get("outputBytes") or 0)
    output_limit = int(fields.get("outputLimit") or OUTPUT_LIMIT)
    exception = None
    # After a cancel or a lost agent, the stored exception belongs to an earlier attempt, and is ignored.
    if reason == Reason.EXIT_CODE and fields.get("exception"):
        exception = exception_of(json.loads(fields["exception"]))
    # A lost agent could not convert the output to UTF-8. Such output does not count as complete (`whole`).
    has_unconverted_output = output_bytes and fields.get("outputEncoding") and reason == Reason.AGENT_LOST
    killed_background_processes = int(fields.get("backgroundEnded") or 0)
    masked_or_missing_parts = fields.get("gaps", "")
    if not status.final:
        # A task that waits for its next attempt shows the result of the last one.
        status = Status.FAILED
    return Result(
        status=status,
        reason=Reason(reason) if reason else None,
        exit_code=int(exit_code) if exit_code else None,
        error=decode_error(fields),
        output=output,
        output_bytes=output_bytes,
        whole=not has_unconverted_output and is_complete(output, output_bytes, output_limit),
        background_ended=killed_background_processes,
        returned_json=fields.get("returned", ""),
        gaps_json=masked_or_missing_parts,  # of the returned value
        exception=exception,
    )


def _encode_number(value: float) -> str:
    """Return a number as text; a whole number has no ".0"."""
    if value == int(value):
        return str(int(value))
    return repr(value)


class _OptionalField(NamedTuple):
    """A field of a TaskSpec that is stored only if it differs from its default."""

    attribute: str
    default: Any
    encode: Callable[[Any], str]


_TYPES = {
    name: stored_type(name, field)
    for name, field in TaskSpec.model_fields.items()
    if name not in ("name", "type", "content")
}
_ENCODERS: dict[type, Callable[[Any], str]] = {str: str, int: str, float: _encode_number}
"""Texts and numbers are stored as they are, and all other values as JSON."""
_DECODERS: dict[str, Callable[[str], object]] = {
    **dict.fromkeys(("attempt", "failures", "lost", "exitCode", "outputBytes", "backgroundEnded"), int),
    **{to_camel(name): kind if kind in _ENCODERS else _parse_json for name, kind in _TYPES.items()},
    **dict.fromkeys(("returned", "exception", "jobParams", "approval"), json.loads),
    **dict.fromkeys(("jobNumber", "jobRevision"), int),
    "status": Status,
    "reason": Reason,
}
"""The function that reads each field of the hash."""
_CONTAINER_FIELDS = [(name, type(default)) for name, default in DEFAULTS.items() if default in ([], {})]
_OPTIONAL_FIELDS = {
    to_camel(name): _OptionalField(name, DEFAULTS[name], _ENCODERS.get(kind, compact_json))
    for name, kind in _TYPES.items()
    if to_camel(name) not in _ALWAYS_STORED
}
"""The optional fields, by their names in the hash."""
_get_optional_values = itemgetter(*(field.attribute for field in _OPTIONAL_FIELDS.values()))
_OPTIONAL_DEFAULTS = tuple(field.default for field in _OPTIONAL_FIELDS.values())
