"""Fills $TASK_NEEDS with the results of the tasks that a task needs."""

import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import BinaryIO, TypeVar

from common.clock import SystemClock
from common.contracts import Cancellation
from common.domain.errors import Unavailable
from common.domain.needed import GrantedNeeds, NeededResult, OutputPart
from common.domain.output import truncation_marker
from common.domain.responses import LogPage
from common.domain.result import Result
from common.domain.task import Task
from common.domain.task_limits import LARGEST_OUTPUT
from common.executors.input_wait import InputWait

T = TypeVar("T")

RETRY_INTERVAL = 0.2
"""Seconds before a read from Redis is retried."""
LATE_OUTPUT_TIMEOUT = 10.0
"""Seconds to wait for output that is still on its way to Redis, for all needed tasks together."""
_MIB = 1_048_576
_MOST_NAMED_INPUTS = 3
MISSING_END = b"\n... the end of this output did not reach dts ...\n"


class _CancelledError(Exception):
    """The attempt was cancelled while its directory was filled."""


class _MaskedInput(str):
    """A warning that the command reads a value in which a secret was masked. The run gets it, too."""

    __slots__ = ()


class _IncompleteInput(str):
    """A warning that the command reads output or files of which a part is missing. The run gets it, too."""

    __slots__ = ()


def incomplete_input(name: str, part: str, why: str, command: str, *, is_data: bool = False) -> str:
    """Return the warning about $TASK_NEEDS/name/part.

    It reaches the run only if the command names that path, or if the part is known to be data and not a log.
    """
    warning = f"$TASK_NEEDS/{name}/{part} is incomplete: {why}"
    is_named = f"/{name}/{part}" in command or f"*/{part}" in command
    return _IncompleteInput(warning) if is_data or is_named else warning


def _cut_answer(stored: int, lost: int) -> str:
    """Say what is missing in the answer of a URL, and how to keep it. `stored` includes the line that marks the cut."""
    size = stored - len(truncation_marker(lost)) + lost
    cut = f"{lost:,} of the answer's {size:,} bytes were cut from its middle"
    if size > LARGEST_OUTPUT:
        return (
            f"{cut}, and `outputLimit` can't exceed {LARGEST_OUTPUT // _MIB}MiB. "
            "Download it with a command into $TASK_ARTIFACTS, or request it in parts"
        )
    return f"{cut}. Give that call `outputLimit: {math.ceil(size / _MIB)}MiB` or more"


def granted_results(task: Task) -> list[NeededResult]:
    """Return the results that came with the task, for executors that run without a store."""

    def read(output: bytes, _offset: int) -> LogPage:
        return LogPage("", 0, len(output), output, complete=True)

    return [
        NeededResult(needed.name, needed.status, needed.exit_code, read=partial(read, needed.output))
        for needed in task.needed
    ]


def with_input_warnings(result: Result, warnings: Sequence[str]) -> Result:
    """Add warnings about the input that a task got from other tasks to its result. The status does not change.

    "Masked" means that a secret in the input was hidden. "Incomplete" means that a part of the input is missing.
    """
    if not warnings:
        return result
    if masked := next((warning for warning in warnings if isinstance(warning, _MaskedInput)), ""):
        result = result.warn("masked-input", f"{masked}; give this task the secret instead")
    if incomplete := [warning for warning in warnings if isinstance(warning, _IncompleteInput)]:
        result = result.warn("incomplete-input", ". ".join(incomplete[:_MOST_NAMED_INPUTS]))
    # Only those two kinds have a warning code. The error text shows the first warning of any kind.
    more = f" (and {len(warnings) - 1} more)" if len(warnings) > 1 else ""
    summary = f"warning: {warnings[0]}{more}"
    error = f"{result.error}; {summary}" if result.error else summary
    return replace(result, error=error)


class NeedsWriter:
    """Fills the directory of one attempt. While Redis is unavailable, it waits."""

    def __init__(self, directory: Path, cancelled: Cancellation, command: str = "", timeout: float = math.inf) -> None:
        """A masked value is worth a warning only if the `command` names its file. `timeout` is the task's."""
        self._directory = directory
        self._cancelled = cancelled
        self._command = command
        self._wait = InputWait("the results of the tasks that it needs", timeout, cancelled, SystemClock())
        self._late_output_seconds_left = LATE_OUTPUT_TIMEOUT

    def write(self, results: Callable[[], Sequence[NeededResult]]) -> list[str]:
        """Create a subdirectory for each result. Returns a warning for each incomplete one. Raises OSError.

        Returns early if the attempt is cancelled; its command must not start then.
        """
        try:
            return self._write_all(map(self._with_retrying_reader, self._retry_while_unavailable(results)))
        except _CancelledError:
            return []

    def write_granted(self, needs: GrantedNeeds) -> list[str]:
        """Like `write`, for results that are in memory. It never waits."""
        return self._write_all(needs.results)

    def _with_retrying_reader(self, result: NeededResult) -> NeededResult:
        """Return the result with a reader that outlasts an outage, and ends at a cancellation."""
        read = result.read
        if not read:
            return result
        return replace(result, read=lambda offset: self._retry_while_unavailable(partial(read, offset)))

    def _write_all(self, results: Iterable[NeededResult]) -> list[str]:
        return [warning for result in results if (warning := self._write_one(result))]

    def _write_one(self, result: NeededResult) -> str:
        if result.status is None:
            return f"$TASK_NEEDS/{result.name} is missing, because that task was deleted"
        directory = self._directory / result.name
        directory.mkdir()
        values = {"status": result.status, "exitCode": result.exit_code, "returned": result.returned_json or None}
        if result.large_value:
            # Reading it must fail. An empty file would mean that there is no value.
            del values["returned"]
        for name, value in values.items():
            (directory / name).write_bytes(b"" if value is None else f"{value}\n".encode())
        with (directory / "output").open("wb") as file:
            missing = self._copy(result.read, file, is_http_call=result.is_http_call) if result.read else ""
        if result.masked:
            (directory / "masked").touch()
        if not missing:
            used = result.masked and f"{result.name}/returned" in self._command
            return _MaskedInput(f"$TASK_NEEDS/{result.name}/returned has *** in place of a secret") if used else ""
        (directory / "truncated").write_text(f"{missing}\n")
        # With `returns`, the data is the call's value, which is whole.
        is_data = result.is_http_call and not (result.returned_json or result.large_value)
        return incomplete_input(result.name, "output", missing, self._command, is_data=is_data)

    def _copy(self, read: Callable[[int], OutputPart], file: BinaryIO, *, is_http_call: bool) -> str:
        """Copy an output to the file. Returns what is missing, or ''."""
        offset = 0
        while True:
            page = read(offset)
            offset += file.write(page.data)
            if page.complete and page.lost and is_http_call:
                return _cut_answer(offset, page.lost)
            if page.complete:
                return f"{page.lost:,} bytes were cut from its middle; raise its outputLimit" if page.lost else ""
            if not page.data:
                if self._late_output_seconds_left <= 0:
                    file.write(MISSING_END)
                    return "its end did not reach dts"
                self._late_output_seconds_left -= RETRY_INTERVAL
                self._wait.pause(RETRY_INTERVAL)

    def _retry_while_unavailable(self, read: Callable[[], T]) -> T:
        while not self._cancelled.is_set():
            try:
                return self._wait.request(read)
            except Unavailable:
                self._wait.pause(RETRY_INTERVAL)
        raise _CancelledError
