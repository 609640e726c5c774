"""What the agent and the program send each other, as JSON files."""

from dataclasses import dataclass
from typing import Any

CALL_FILE = "call.json"
REPORT_FILE = "report.json"
MAY_GO_ON = "The application may have done the work, or still be doing it"
NOT_RETRIED = "The task is not retried, because that could repeat the application's work"


@dataclass(frozen=True)
class Call:
    """The parts of a task that its environment lacks."""

    http: dict[str, Any]
    """The field `http` as in JSON."""
    params: dict[str, Any]
    """The parameters that came with their types."""
    secret_variables: list[str]
    returns: str
    output_encoding: str


@dataclass
class Report:
    """The result of a call, which has succeeded if there is no `error`."""

    error: str = ""
    retryable: bool = True
    retry_after: float | None = None


class CallFailed(Exception):
    """Its text is the attempt's error."""


class NotRetried(CallFailed):
    """The status is good, so the application may have done its work, and a retry could repeat that."""


class Refused(CallFailed):
    """The request can't be built. Its text quotes no value, which might be a secret."""
