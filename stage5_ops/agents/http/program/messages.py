"""What the agent and the program send each other, as JSON files."""

from dataclasses import dataclass, field
from typing import Any

CALL_FILE = "call.json"
REPORT_FILE = "report.json"
UNFILLED = "http-variable"
DOUBTFUL = "http-answer"
"""Like the line above, a kind of warning."""
MAY_GO_ON = "The application may have done the work, or still be doing it"
NOT_RETRIED = "The task is not retried, because that would repeat the application's work"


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
    warnings: dict[str, str] = field(default_factory=dict)
    """A message for each kind."""


class CallFailed(Exception):
    """Its text is the attempt's error."""


class Unchecked(CallFailed):
    """The answer may be a success, but dts can't read it. A retry could repeat the application's work."""


class Refused(CallFailed):
    """The request can't be built. Its text quotes no value, which might be a secret."""
