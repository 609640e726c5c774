"""The whole result of a needed task, as an agent writes it to $TASK_NEEDS."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple, Protocol

from common.domain.status import Status

MASKED_ANSWER, RESUMED = "masked-answer", "resumed"
"""Why a stored output is not the task's whole data. The first is also the kind of a warning."""


class OutputPart(Protocol):
    """What agents use of a LogPage. A Task holds these results, so this module can't import that of LogPage."""

    @property
    def data(self) -> bytes: ...

    @property
    def complete(self) -> bool | None: ...

    @property
    def lost(self) -> int: ...


@dataclass(frozen=True, slots=True)
class NeededResult:
    """How a needed task ended. Its output is read in parts, because it can be larger than the agent's memory allows."""

    name: str
    """Its name in the workflow of both tasks, or else its id."""
    status: Status | None
    """None if it was deleted."""
    exit_code: int | None = None
    returned_json: str = ""
    read: Callable[[int], OutputPart] | None = None
    """Returns the part of its output from a byte offset; raises Unavailable. None if it has no output."""
    large_value: bool = False
    """Whether its value is omitted because it is large. Thousands of tasks may need this task, but not its value."""
    masked: bool = False
    """Whether a secret in its value was replaced."""
    is_http_call: bool = False
    """Whether its output is the answer of a URL. That is data, while a command's output is often only a log."""
    output_flaw: str = ""
    """MASKED_ANSWER, RESUMED or ''."""


class NeededUpload(NamedTuple):
    """The attempt of a needed task that has left files."""

    task_id: str
    name: str
    attempt: int


@dataclass(frozen=True, slots=True)
class GrantedNeeds:
    """The results of all tasks that an attempt needs, as they were at its start. Reading them takes no request."""

    results: Sequence[NeededResult]
    uploads: Sequence[NeededUpload]
