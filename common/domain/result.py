"""The result of an attempt. `exit_result` and `stopped_result` create one from the exit code of a process."""

import json
import signal
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any

from common.domain.records import from_values
from common.domain.retry_time import RetryTime
from common.domain.status import Status
from common.domain.task_limits import LONGEST_WARNING, MOST_WARNINGS
from dts_client import task_rules
from dts_client.status import Raised, RunWarning


class Reason(StrEnum):
    """Why an attempt did not succeed."""

    EXIT_CODE = "EXIT_CODE"
    SIGNAL = "SIGNAL"
    TIMEOUT = "TIMEOUT"
    SPAWN_ERROR = "SPAWN_ERROR"
    """The command can't be started: not found, not executable, too long."""
    UNKNOWN_TYPE = "UNKNOWN_TYPE"
    UNREADABLE = "UNREADABLE"
    """Another program changed the task's hash, so the task can't run."""
    EXECUTOR_ERROR = "EXECUTOR_ERROR"
    CANCELLED = "CANCELLED"
    AGENT_ERROR = "AGENT_ERROR"
    """The agent's machine could not run it (no memory, no disk, limits not supported …). The task is not to blame."""
    AGENT_STOPPED = "AGENT_STOPPED"
    """The agent was stopped and returned the task."""
    FENCED = "FENCED"
    """The agent could not renew its lease in time, and stopped the task."""
    AGENT_LOST = "AGENT_LOST"
    EXPIRED = "EXPIRED"
    """The task did not start before its deadline (`startBy` or `startWithin`)."""
    SKIPPED = "SKIPPED"
    """The results of the tasks that it needs do not meet its condition `when`."""


LARGEST_VALUE = task_rules.LARGEST_VALUE
"""The largest value that a function may return, in bytes of JSON."""
LARGEST_RETURN = task_rules.WITH_RETURNS
"""The same for a task with `returns`."""

CHARGED = frozenset({Reason.EXIT_CODE, Reason.SIGNAL, Reason.TIMEOUT, Reason.SPAWN_ERROR, Reason.EXECUTOR_ERROR})
"""Reasons that count against the task's `retries`."""

HANDED_BACK = frozenset({Reason.AGENT_ERROR, Reason.AGENT_STOPPED, Reason.FENCED})
"""Reasons that return the task to PENDING without using up a retry."""


@dataclass(frozen=True, slots=True)
class TerminationProof:
    """How the processes of an attempt were ended, and whether it is certain that none is left."""

    means: str
    """How the processes were found: cgroup, subreaper, or "group and mark", which is never certain."""
    certain: bool
    signals: tuple[tuple[str, int], ...] = ()
    """The signals TERM and KILL in the order of sending, each with the number of processes that got it."""
    seconds: float | None = None
    """Seconds from the first signal until no process was left."""
    after_kill: float | None = None
    """Seconds from the first KILL until no process was left."""

    @property
    def killed(self) -> int:
        """The number of processes that got KILL."""
        return max((count for name, count in self.signals if name == "KILL"), default=0)

    def record(self) -> dict[str, Any]:
        """Return how an attempt's processes were terminated, as a JSON object for the task's history.

        "by" is the mechanism, like "cgroup". "seconds" is the time from the first signal until no process was left.
        "afterKill" is that time from the first SIGKILL. Default values are left out.
        """
        document: dict[str, Any] = {"by": self.means}
        if not self.certain:
            document["certain"] = False
        if self.signals:
            document["signals"] = [list(sent) for sent in self.signals]
            document["seconds"] = _rounded(self.seconds)
        if self.after_kill is not None:
            document["afterKill"] = _rounded(self.after_kill)
        return document


@dataclass(frozen=True)
class Result:
    """The result of one attempt, as executors return it and the store keeps it.

    `output` is the whole output or, if `whole` is false, an excerpt: the first KiB and the last three, with a mark
    between them. The attempt's log has everything that was kept. `output_bytes` is the size of the whole output.
    `proof` says how its processes were ended, if it had any; it is stored in the task's history. `background_ended` is
    the number of background processes that were still running when the attempt ended, and were ended with it.
    """

    status: Status
    reason: Reason | None = None
    exit_code: int | None = None
    error: str = ""
    output: str = ""
    output_bytes: int = 0
    proof: TerminationProof | None = None
    background_ended: int = 0
    whole: bool = True
    returned_json: str = ""
    """What a function, or a command with `returns`, returned, as JSON; empty for other tasks."""
    retryable: bool = True
    """False for a failure after the work was done, or one that `retry_on` excludes. It is final despite `retries`."""
    has_artifacts: bool = False
    """Whether an agent of stage 5 will upload files of this attempt."""
    warnings: tuple[RunWarning, ...] = ()
    """What an agent reports with `warn`. Readers find it in `Task.warnings`."""
    exception: Raised | None = None
    """What a function raised."""
    decorator_options: tuple[tuple[str, str], ...] = ()
    """The options of a function's `submittable`. They don't leave the agent."""
    gaps_json: str = ""
    """Which parts of the returned value are masked or missing (stage5_ops.base.gaps)."""
    killed_programs: tuple[str, ...] = field(default=(), kw_only=True)
    """The names of the background processes that had not finished. Only the error leaves the agent."""
    left_files: tuple[str, ...] = field(default=(), kw_only=True)
    """The files that were left in the /tmp of a sandbox. Only the error leaves the agent."""
    retry_after: RetryTime | None = field(default=None, kw_only=True)
    """The time of the next attempt, if a function has raised RetryAfter."""

    @property
    def returned(self) -> Any:
        """What a function, or a command with `returns`, returned; None for other tasks."""
        if not self.returned_json:
            return None
        return json.loads(self.returned_json)

    @property
    def charged(self) -> bool:
        """Whether this is a failure that uses up one of the task's `retries`."""
        return self.retryable and self.reason in CHARGED

    @property
    def handed_back(self) -> bool:
        """Whether the task is released to PENDING without using up a retry, because its agent is the cause."""
        return self.reason in HANDED_BACK

    def incomplete(self, why: str) -> Result:
        """Return a success as a failure with this error. It is not retried, because the command has already run.

        Any other result keeps its status, and its error mentions `why`, too.
        """
        if self.status is not Status.SUCCESS:
            return self.with_note(why)
        failed = replace(self, status=Status.FAILED, reason=Reason.EXECUTOR_ERROR, error=why, retryable=False)
        return replace(failed, returned_json="", gaps_json="")

    def with_note(self, note: str) -> Result:
        """Return a copy whose error ends with this text. The status does not change."""
        return replace(self, error=f"{self.error}; {note}" if self.error else note)

    def warn(self, kind: str, message: str) -> Result:
        """Return a copy with one more warning, which the run keeps if this is a success."""
        # Encoding and decoding replaces lone surrogates, which can't be stored as UTF-8.
        storable_message = message[:LONGEST_WARNING].encode(errors="replace").decode()
        warnings = (*self.warnings, RunWarning(kind, storable_message))
        return replace(self, warnings=warnings[:MOST_WARNINGS])

    def with_output(self, output: str, output_bytes: int) -> Result:
        """Return a copy with this output. Agents do this for each task, so it avoids the loop of `replace`."""
        if type(self) is not Result:
            # A subclass may keep its fields in slots, which `vars` does not see.
            return replace(self, output=output, output_bytes=output_bytes)
        return from_values(Result, vars(self) | {"output": output, "output_bytes": output_bytes})


_PLAIN_SUCCESS = Result(Status.SUCCESS, exit_code=0)
"""Most tasks end like this, so they share one object."""


def success(output: str = "", output_bytes: int = 0, exit_code: int | None = 0) -> Result:
    """Return the result of a successful attempt."""
    if (output, output_bytes, exit_code) == ("", 0, 0):
        return _PLAIN_SUCCESS
    return Result(Status.SUCCESS, None, exit_code, "", output, output_bytes)


def failure(reason: Reason, error: str, *, exit_code: int | None = None) -> Result:
    """Return the result of an attempt that failed without output. `error` should say what to do about it."""
    return Result(Status.FAILED, reason, exit_code, error)


def _rounded(seconds: float | None) -> float | None:
    if seconds is None:
        return None
    return round(seconds, 4)


NOT_STARTED = TerminationProof("not started", certain=True)
"""The proof of an attempt whose command never began. Such an attempt does not count for `maxLost`."""
PERHAPS_MEMORY = "; if nobody sent it, the machine was out of memory"
"""It follows "ended by SIGKILL" if the cause is unknown."""
_STOP_MESSAGES = {
    Reason.CANCELLED: "cancelled while it ran",
    Reason.AGENT_STOPPED: "the agent was stopped while it ran",
    Reason.FENCED: "its agent could not renew its lease in time",
}


def exit_result(code: int | None, overrun: str = "") -> Result:
    """Return the result of a process that ended by itself. `code` is negative for a signal, None if unknown.

    `overrun` describes the limits that it reached, if any.
    """
    if code is None:
        return failure(Reason.EXECUTOR_ERROR, "its exit code is unknown: another part of the agent collected it")
    if code == 0:
        return success()
    hint = ""
    if overrun:
        hint = f"; its processes met {overrun}"
    elif code == -signal.SIGKILL:
        hint = PERHAPS_MEMORY
    if code > 0:
        return failure(Reason.EXIT_CODE, f"exit code {code}{hint}", exit_code=code)
    return failure(Reason.SIGNAL, f"ended by {signal_name(-code)}{hint}", exit_code=_shell_exit_code(code))


def stopped_result(reason: Reason, code: int | None, timeout: float) -> Result:
    """Return the result of a process that was stopped, whatever its exit code. `timeout` is in seconds."""
    status = Status.CANCELLED if reason is Reason.CANCELLED else Status.FAILED
    if reason is Reason.TIMEOUT:
        error = f"stopped at its time limit of {timeout:g} s"
    else:
        error = _STOP_MESSAGES.get(reason, f"stopped by the agent: {reason}")
    if code is not None:
        code = _shell_exit_code(code)
    return Result(status, reason, code, error)


def not_started_result(reason: Reason, timeout: float) -> Result:
    """Return the result of an attempt that was stopped before its command began. `timeout` is in seconds."""
    return replace(stopped_result(reason, None, timeout), proof=NOT_STARTED)


def signal_name(number: int) -> str:
    """Return the name of a signal, like SIGSEGV for 11. Real-time signals have only numbers."""
    try:
        return signal.Signals(number).name
    except ValueError:
        return f"signal {number}"


def _shell_exit_code(code: int) -> int:
    """Return an exit code as shells report it: -n, which means signal n, becomes 128 + n."""
    if code >= 0:
        return code
    return 128 - code
