"""The statuses of tasks, and the answers to requests."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any


class Status(StrEnum):
    """The status of a task, as stored in its hash."""

    PENDING = "PENDING"
    SCHEDULED = "SCHEDULED"
    DISPATCHED = "DISPATCHED"
    RUNNING = "RUNNING"
    SUCCESS = "SUCCESS"
    FAILED = "FAILED"
    CANCELLED = "CANCELLED"

    @property
    def final(self) -> bool:
        """Whether the task has ended. Only a retry can change its status then."""
        return self in FINAL


FINAL = frozenset({Status.SUCCESS, Status.FAILED, Status.CANCELLED})


class Answer(StrEnum):
    """The store's answer to a change. Only OK and REQUESTED mean that something was changed."""

    OK = "OK"
    SAME = "SAME"
    """The caller has done it already."""
    REQUESTED = "REQUESTED"
    """Cancel of a running task: its agent will stop it."""
    STALE_ATTEMPT = "STALE_ATTEMPT"
    """The task has another attempt by now."""
    STALE_STATE = "STALE_STATE"
    """The task has another status than the caller expects."""
    FENCED = "FENCED"
    """The caller's lease or term is over, or belongs to another boot."""
    TERMINAL = "TERMINAL"
    """The task has ended."""
    NOT_FOUND = "NOT_FOUND"
    CONFLICT = "CONFLICT"
    """Submit: a task with this id or requestId has other fields."""
    FULL = "FULL"
    """Submit: too many tasks wait. Assign: the agent has no room."""
    SHUT = "SHUT"
    """Assign: the agent is drained or in quarantine, or the system is on hold."""

    @property
    def done(self) -> bool:
        """Whether the requested state is reached."""
        return self in (Answer.OK, Answer.SAME)


@dataclass(frozen=True, slots=True)
class Submitted:
    """The answer to a submission. With SAME and CONFLICT, `task_id` is the id of the existing task."""

    task_id: str
    answer: Answer
    reason: str = field(default="", compare=False, repr=False)
    """With FULL, it can say which quota or limit is reached."""


@dataclass(frozen=True, slots=True)
class RunWarning:
    """Something that a run has lost, although it may have succeeded."""

    kind: str
    """`agent-left-out`, `artifact-dropped` or `restarted`. Agents and later versions can add others."""
    message: str


def warnings_of(document: Mapping[str, Any]) -> tuple[RunWarning, ...]:
    """Read the `warnings` of a JSON object."""
    found = document.get("warnings")
    return tuple(RunWarning(one["kind"], one["message"]) for one in found) if found else ()


def warning_documents(warnings: Iterable[RunWarning]) -> list[dict[str, str]]:
    """Return warnings as JSON objects."""
    return [{"kind": warning.kind, "message": warning.message} for warning in warnings]


@dataclass(frozen=True, slots=True)
class Raised:
    """The exception that a function raised, as text. A long message or traceback has lost its middle."""

    type: str
    """The name of its class, like "ValueError" or "urllib.error.URLError"."""
    message: str
    traceback: str


def exception_of(document: Any) -> Raised | None:
    """Read the `exception` of a result, which a task's own process may have written."""
    if not isinstance(document, dict):
        return None
    return Raised(*(str(document.get(name, ""))[:8192] for name in ("type", "message", "traceback")))
