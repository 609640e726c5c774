"""Converts tasks to and from their Redis hashes. All fields are readable text."""

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from operator import itemgetter
from typing import Any

from pydantic.alias_generators import to_camel
from pydantic_core import from_json

from common.domain.errors import CorruptTask
from common.domain.formatting import compact_json
from common.domain.output import as_bytes, is_complete
from common.domain.phrases import decode_phrases, with_phrases
from common.domain.result import Reason, Result
from common.domain.stage5.approval import decode_approval, waiting_text
from common.domain.stage5.family import NO_FAMILY, Family
from common.domain.stage5.job_run import GRANTED_VARIABLES, JobRun
from common.domain.stage5.projects import DEFAULT_PROJECT, project_fields, stored_key, written_limit
from common.domain.stage5.run_warnings import task_warnings
from common.domain.stage5.secret_values import GRANTED, NO_SECRETS, SecretValues
from common.domain.stage5.steps import OPEN, UNRESOLVED, VALUES, step_text
from common.domain.stage5.trust import ORIGIN, ROLLOUT, SHARED, Trust, callers_trust
from common.domain.status import FINAL, STATUSES, Status
from common.domain.task import OUTPUT_LIMIT, Submission, Task, TaskSpec
from common.domain.tracing import caller, remember_trace, trace_id_of
from common.domain.versions import stage_5_fields_used
from common.store.dependencies import ENDED, decode_dependency_results, limit_text, needs_text
from common.store.fields import flag_field, mark_field, number_field, text_field
from dts_client.status import exception_of


@dataclass(frozen=True, slots=True)
class StoredRun:
    """The fields that the hashes of tasks and of workflows have in common. Internal."""

    fields: Mapping[str, str]

    created_at = text_field("createdAt")
    trusted = flag_field("trusted")
    warnings_json = text_field("warnings")
    late_after = text_field("lateAfter")
    late_at = text_field("lateAt")
    late = mark_field("late")
    is_stub = mark_field("stub")
    """Whether the run is in the archive, and Redis has only a few of its fields."""

    submitted_by = text_field("submittedBy")
    ancestry = text_field("ancestry")
    """Its path, if it submits tasks or was submitted by one (scripts/stage5/descendants.lua)."""

    # Only in the runs of jobs; see `encode_job`.
    job_id = text_field("job")
    job_number = number_field("jobNumber")
    job_number_text = text_field("jobNumber")
    job_revision = number_field("jobRevision")
    job_params_json = text_field("jobParams")
    job_started_by = text_field("jobStartedBy")
    job_request = text_field("jobRequest")
    due_start = text_field("follows")
    """In a follower: the member of after:due that started it."""
    followed_name = text_field("followsName")
    """In a follower: the name of the run that it follows, like release#42. Versions before 0.11.0 did not store it."""
    untrusted_params = text_field("untrustedParams")
    """In a follower or a child run: the parameters whose values come from untrusted tasks, separated by blanks."""
    origin_json = text_field(ORIGIN)
    """In a descendant of a job's run; see `Origin`."""
    project_text = text_field("project")

    @property
    def project(self) -> str:
        """The project that it belongs to."""
        return self.project_text or DEFAULT_PROJECT


def encode_submission(submission: Submission) -> list[str]:
    """Convert a request to a flat list of fields and values for HSET. Some fields are left out if they are not used."""
    flat = [
        "name", submission.name,
        "type", submission.type,
        "timeout", _number(submission.timeout),
        "retries", str(submission.retries),
        "retryDelay", _number(submission.retry_delay),
        "outputLimit", str(submission.output_limit),
        "onAgentLost", submission.on_agent_lost,
    ]  # fmt: skip
    if isinstance(submission.content, str):
        flat += ["content", submission.content]
    else:
        # `argv` distinguishes a list from a text that looks like one.
        flat += ["content", compact_json(submission.content), "argv", "1"]
    if submission.limits or submission.notify:
        # When the task leaves its agent, other tasks may start, or somebody is notified (scripts/lib/ending.lua).
        flat += ["linked", "1"]
    if (project := project_fields(submission.project)) or stage_5_fields_used(submission):
        # The agent of stage 1 must not claim this task.
        flat += ["stage5", "1"]
    if traceparent := caller.get().traceparent:
        # The trace is not a field of the request, so a request that is repeated in another trace is still the same.
        flat += ["traceparent", traceparent]
        if tracestate := caller.get().tracestate:
            flat += ["tracestate", tracestate]
    flat += (submission.trust or callers_trust()).task_fields(needs=bool(submission.needs))
    flat += project
    if run := submission.job_run:
        flat[:0] = encode_job(run)
    values = _optional(submission.__dict__)
    if project and submission.limits:
        limits = {stored_key(submission.project, key): most for key, most in submission.limits.items()}
        values = _optional(submission.__dict__ | {"limits": limits})
    return flat if values == _USUAL else flat + _unusual(values)


def encode_job(run: JobRun) -> list[str]:
    """Return the fields and values with which a task or workflow records its job."""
    flat = ["job", run.job_id, "jobRevision", str(run.revision), *run.cause, "jobParams", compact_json(run.params)]
    if run.approval:
        flat += ["approval", compact_json(run.approval), "unapproved", "1", "linked", "1", "stage5", "1"]
    return [*flat, "jobStartedBy", run.started_by, *(("jobRequest", run.request) if run.request else ())]


def decode_error(fields: Mapping[str, str]) -> str:
    """Return the error of a task, as a phrase if a task-manager has stored its id. Internal."""
    error, ids = fields.get("error", ""), fields.get("errorIds")
    return str(with_phrases(error, decode_phrases(ids))) if ids else error


def decode_job(fields: Mapping[str, str]) -> JobRun:
    """Read what `encode_job` wrote. Raises KeyError, ValueError and TypeError."""
    params = dict(json.loads(fields["jobParams"]))
    approval = decode_approval(fields["approval"], fields["status"]) if "approval" in fields else None
    revision, number = int(fields["jobRevision"]), int(fields.get("jobNumber") or 0)
    started_by, commit = fields["jobStartedBy"], fields.get("jobCommit", "")
    return JobRun(fields["job"], revision, params, started_by, approval=approval, number=number, commit=commit)


def _unusual(values: Sequence[Any]) -> list[str]:
    """Return the names and texts of those _OPTIONAL values that differ from their defaults."""
    pairs = zip(_OPTIONAL.items(), values, strict=True)
    return [text for (name, (_, usual, written)), value in pairs if value != usual for text in (name, written(value))]


def decode_task(fields: dict[str, str]) -> Task:
    """Read a task from its hash. Raises CorruptTask if a field is invalid; unknown fields are ignored."""
    try:
        truncated: tuple[str, ...] = ()
        if not fields.keys().isdisjoint(_EXCERPTED):
            truncated = tuple(name for mark, name in _EXCERPTED.items() if mark in fields)
            fields = fields | {name: _excerpt(fields[name], is_json=_is_json(name, fields)) for name in truncated}
        get = fields.get
        if get(SHARED):
            truncated = tuple(dict.fromkeys((*truncated, "kwargs", "env")))
        task_id, status, traceparent = fields["taskId"], STATUSES[fields["status"]], get("traceparent", "")
        if traceparent:
            remember_trace(task_id, trace_id_of(traceparent))
        running = status is Status.RUNNING
        # The arguments are in the order of Task's fields. With keyword arguments, the call would take twice as long.
        return Task(
            task_id,
            _spec(fields),
            status,
            int(fields["attempt"]),
            get("agent", ""),
            get("boot", ""),
            int(get("failures") or 0),
            int(get("lost") or 0),
            get("cancelRequested") == "1",
            get("requestId", "").partition("=")[2] if get("project") else get("requestId", ""),
            _result(fields, status) if status in FINAL or get("reason") else None,
            fields["createdAt"],
            fields["updatedAt"],
            get("dueAt", ""),
            get("expiresAt", ""),
            get("startedAt", ""),
            get("finishedAt", ""),
            truncated,
            get("workflow", ""),
            traceparent,
            decode_dependency_results(fields[ENDED]) if ENDED in fields else (),
            _waiting_reason(fields) if status == "PENDING" else "",
            get("tracestate", ""),
            get("waitUntil", "") if running else "",
            get("unreachableSince", "") if running else "",
            decode_job(fields) if "job" in fields else None,
            late_at=get("lateAt", ""),
            late="late" in fields,
            warnings=task_warnings(fields) if "warnings" in fields else (),
            secret_values=SecretValues(json.loads(fields[GRANTED])) if GRANTED in fields else NO_SECRETS,
            run_variables=from_json(fields[GRANTED_VARIABLES]) if GRANTED_VARIABLES in fields else {},
            family=Family.of(fields) if "ancestry" in fields else NO_FAMILY,
            trust=Trust.of(fields),
            project=get("project") or DEFAULT_PROJECT,
        )
    except (KeyError, ValueError, TypeError, RecursionError) as error:
        raise CorruptTask(
            f"task {fields.get('taskId', '?')!r} can't be read back: {_invalid_fields(fields, error)}"
        ) from error


_EXCERPTED = {f"truncated:{name}": name for name in ("content", "args", "kwargs", "env", "returned")}
"""The fields that lists of tasks shorten, by the name of the field that marks them as shortened (summaries.lua)."""


def _is_json(name: str, fields: dict[str, str]) -> bool:
    return name != "content" or "argv" in fields


def _excerpt(text: str, *, is_json: bool) -> str:
    """Repair a value that was cut at any byte: remove an incomplete character, and close JSON."""
    text = as_bytes(text).decode(errors="ignore")
    if not is_json:
        return text if text.strip() else "..."
    return compact_json(from_json(text, allow_partial="trailing-strings"))


def _waiting_reason(fields: dict[str, str]) -> str:
    """Return why a task waits: for a task that it needs, an approval or a limit, or for the leader's reason."""
    if "waitsFor" in fields:
        return needs_text(fields["waitsFor"], fields.get("workflow", ""), behind=fields.get("behind", ""))
    if (phase := fields.get(UNRESOLVED, "")) == VALUES or (phase == OPEN and "waiting" not in fields):
        return step_text(phase)
    if "unapproved" in fields:
        return waiting_text(json.loads(fields["approval"])["role"])
    if "limitedBy" in fields:
        return limit_text(fields["limitedBy"])
    try:
        return str(with_phrases(json.loads(fields["waiting"])["because"], decode_phrases(fields.get("waitingIds"))))
    except (ValueError, KeyError, TypeError):
        return ""


_ASKED = (
    *("name", "type", "timeout", "retries", "retryDelay", "outputLimit", "onAgentLost"),
    *("labels", "strategy", "user", "secrets", "secretFiles", "dependencies", "sandbox", "maxLost", "files"),
    *("submits", "returns", "paramFiles"),
)
BRIEF = (
    *("status", "attempt", "createdAt", "updatedAt", "failures", "lost", "requestId", "traceparent"),
    *("trusted", "withheld", SHARED, ROLLOUT, "project", *_ASKED),
)
"""The fields that can affect the choice of an agent: all except the task's content and result."""


def decode_brief(task_id: str, values: Sequence[str]) -> Task:
    """Create a task without content from its BRIEF fields. If they are invalid, default values are used.

    Tasks with the same requirements share one `spec`, because creating a spec takes longer than everything else here.
    """
    status, attempt, created_at, updated_at, failures, lost, request_id, traceparent = values[:8]
    trusted, withheld, shared, in_rollout, project, *requirements = values[8:]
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
            trust=Trust.of({"trusted": trusted, "withheld": withheld, SHARED: shared, ROLLOUT: in_rollout}),
            project=project or DEFAULT_PROJECT,
        )
    except (KeyError, ValueError, TypeError, RecursionError):
        return Task(task_id, TaskSpec(content="unreadable"), Status.PENDING, project=project or DEFAULT_PROJECT)
    if traceparent:
        remember_trace(task_id, trace_id_of(traceparent))
    return task


@lru_cache(1024)
def _spec_without_content(requirements: tuple[str, ...]) -> TaskSpec:
    asked = {name: value for name, value in zip(_ASKED, requirements, strict=True) if value}
    # `paramFiles` is a command's `kwargs` without their values, which can be large.
    return _spec({"content": "", "kwargs": asked.get("paramFiles", ""), **asked})


_NEEDED = (
    *("taskId", "name", "type", "content", "status", "attempt", "createdAt", "updatedAt"),
    *("timeout", "retries", "retryDelay", "outputLimit", "onAgentLost"),
)


def _read_values(text: str) -> object:
    """Parse JSON that can have megabytes. pydantic's parser is faster, but refuses lone surrogates and deep nesting."""
    try:
        return from_json(text)
    except (ValueError, TypeError):
        return json.loads(text)


_KINDS: dict[str, Callable[[str], object]] = {
    **dict.fromkeys(("attempt", "failures", "lost", "retries", "outputLimit", "priority", "maxLost", "jobNumber"), int),
    **dict.fromkeys(("memory", "processes", "exitCode", "outputBytes", "backgroundEnded", "jobRevision"), int),
    **dict.fromkeys(("timeout", "retryDelay", "maxRetryDelay", "delay", "startWithin", "lateAfter"), float),
    **dict.fromkeys(("args", "env", "labels", "tags", "needs", "limits", "notify", "returned"), json.loads),
    "kwargs": _read_values,
    **dict.fromkeys(("secrets", "secretFiles", "reuse", "sandbox", "retryOn", "encoded", "exception"), json.loads),
    **dict.fromkeys(("jobParams", "approval", "submits"), json.loads),
    "status": Status,
    "reason": Reason,
}


def _invalid_fields(fields: dict[str, str], error: Exception) -> str:
    """Return a text that names the missing and invalid fields, for the person who repairs them."""
    missing = [f"{name} is missing" for name in _NEEDED if name not in fields]
    kinds = {**_KINDS, **({"content": json.loads} if "argv" in fields else {})}
    odd = [f"{name} is {fields[name][:50]!r}" for name, read in kinds.items() if not _reads(read, fields.get(name, ""))]
    return "; ".join(missing + odd) or repr(error)


def _reads(read: Callable[[str], object], text: str) -> bool:
    try:
        return not text or read(text) is not None
    except (ValueError, RecursionError):
        return False


def _spec(fields: dict[str, str]) -> TaskSpec:
    values = _usual_values(_always_stored(fields)).copy()
    values["name"] = fields["name"]
    values["content"] = json.loads(fields["content"]) if "argv" in fields else fields["content"]
    # Each task has its own lists and dicts.
    values["args"], values["needs"], values["retry_on"], values["encoded"] = [], [], [], []
    values["kwargs"], values["env"], values["labels"], values["tags"], values["limits"] = {}, {}, {}, {}, {}
    values["secrets"], values["secret_files"] = {}, {}
    for name in fields.keys() & _OPTIONAL.keys():
        if text := fields[name]:
            values[_OPTIONAL[name][0]] = _KINDS.get(name, str)(text)
    if values["limits"] and fields.get("project"):
        values["limits"] = {written_limit(key): most for key, most in dict(values["limits"]).items()}
    # Don't validate the values again: `submit` has done that, and it would take longer than the rest of `take`.
    return TaskSpec.trusted(values)


_always_stored = itemgetter("type", "timeout", "retries", "retryDelay", "outputLimit", "onAgentLost")


@lru_cache(256)
def _usual_values(stored: tuple[str, ...]) -> dict[str, Any]:
    """Return the values of a TaskSpec that most tasks have in common. The dict is cached, so don't change it."""
    type_, timeout, retries, delay, limit, on_lost = stored
    return _DEFAULTS | {
        "type": type_,
        "timeout": float(timeout),
        "retries": int(retries),
        "retry_delay": float(delay),
        "output_limit": int(limit),
        "on_agent_lost": on_lost,
    }


def _result(fields: dict[str, str], status: Status) -> Result:
    size = int(fields.get("outputBytes") or 0)
    # After a cancel or a lost agent, the stored exception belongs to an earlier attempt, and is ignored.
    raised = fields.get("exception") if fields.get("reason") == Reason.EXIT_CODE else None
    return Result(
        # A task that waits for its next attempt shows the result of the last one.
        status=status if status.final else Status.FAILED,
        reason=Reason(fields["reason"]) if fields.get("reason") else None,
        exit_code=int(fields["exitCode"]) if fields.get("exitCode") else None,
        error=decode_error(fields),
        output=fields.get("result", ""),
        output_bytes=size,
        whole=is_complete(fields.get("result", ""), size, int(fields.get("outputLimit") or OUTPUT_LIMIT)),
        background_ended=int(fields.get("backgroundEnded") or 0),
        returned_json=fields.get("returned", ""),
        gaps_json=fields.get("gaps", ""),
        exception=exception_of(json.loads(raised)) if raised else None,
    )


def _number(value: float) -> str:
    return str(int(value)) if value == int(value) else repr(value)


_WRITERS: dict[str, Callable[[Any], str]] = {
    **dict.fromkeys(("args", "kwargs", "env", "labels", "tags", "needs", "limits", "notify"), compact_json),
    **dict.fromkeys(("secrets", "secret_files", "reuse", "sandbox", "retry_on", "encoded"), compact_json),
    **dict.fromkeys(("backoff", "strategy", "output_encoding", "start_at", "start_by", "when", "files"), str),
    **dict.fromkeys(("priority", "memory", "processes", "cwd", "script_encoding", "user", "dependencies"), str),
    **dict.fromkeys(("max_retry_delay", "delay", "start_within", "late_after", "max_lost"), _number),
    "returns": str,
    "submits": compact_json,
}
_DEFAULTS = {name: field.get_default(call_default_factory=True) for name, field in TaskSpec.model_fields.items()}
_OPTIONAL = {to_camel(name): (name, _DEFAULTS[name], written) for name, written in _WRITERS.items()}
"""Maps a field of the hash to its attribute, its default value (not stored), and the function that writes others."""
_optional = itemgetter(*(attribute for attribute, _, _ in _OPTIONAL.values()))
_USUAL = tuple(usual for _, usual, _ in _OPTIONAL.values())
