"""Fills $TASK_NEEDS with the results of the tasks that a task needs."""

import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import BinaryIO

from common.clock import SystemClock
from common.contracts import Cancellation
from common.domain.errors import Unavailable
from common.domain.needed import MASKED_ANSWER, RESUMED, GrantedNeeds, NeededResult, OutputPart
from common.domain.output import truncation_marker
from common.domain.responses import LogPage
from common.domain.task import Task
from common.domain.task_limits import LARGEST_OUTPUT
from common.executors.incomplete_inputs import IncompleteInput, withhold
from common.executors.input_wait import InputWait

RETRY_INTERVAL = 0.2
"""Seconds before a read from Redis is retried."""
LATE_OUTPUT_TIMEOUT = 10.0
"""Seconds to wait for output that is still on its way to Redis, for all needed tasks together."""
_MIB = 1_048_576
_GAP_MARK = b" bytes did not reach dts ..."
"""Ends the line that stands in a log in place of output that the store has lost."""
MISSING_END = b"\n... the end of this output did not reach dts ...\n"
_FLAWS = {
    MASKED_ANSWER: "dts has replaced a secret in that answer with ***. If the text is not secret, give it to the call "
    "in `env`. Otherwise download it with a command into $TASK_ARTIFACTS",
    RESUMED: "that task continued from the progress of an earlier attempt, and this is only what its last attempt "
    "printed. Let it write the data to $TASK_ARTIFACTS at its end",
}


class _CancelledError(Exception):
    """The attempt was cancelled while its directory was filled."""


def _describe_cut(stored: int, lost: int, *, is_http_call: bool) -> str:
    """Say what is missing in an output, and how to keep it. `stored` includes the line that marks the cut."""
    size = stored - len(truncation_marker(lost)) + lost
    cut = f"{lost:,} of its {size:,} bytes were cut from its middle"
    as_file = "write the data to $TASK_ARTIFACTS"
    if is_http_call:
        as_file = "download it with a command into $TASK_ARTIFACTS"
    if size > LARGEST_OUTPUT:
        return f"{cut}, and `outputLimit` can't exceed {LARGEST_OUTPUT // _MIB}MiB, so {as_file}"
    return f"{cut}. Give that task `outputLimit: {math.ceil(size / _MIB)}MiB` or more, or {as_file}"


def _write_line(file: Path, value: object) -> None:
    file.write_bytes(b"" if value is None else f"{value}\n".encode())


def _write_value(result: NeededResult, folder: Path) -> IncompleteInput | None:
    returned = folder / "returned"
    if result.masked:
        _write_line(folder / "masked", result.returned_json or None)
    if result.large_value:
        return withhold(returned, "is missing, because the value exceeds 64 KiB. Take it as a parameter, in `params`")
    if result.masked:
        return withhold(returned, "has *** in place of a secret. Give this task the secret instead")
    _write_line(returned, result.returned_json or None)
    return None


def granted_results(task: Task) -> list[NeededResult]:
    """Return the results that came with the task, for executors that run without a store."""

    def read(output: bytes, _offset: int) -> LogPage:
        return LogPage("", 0, len(output), output, complete=True)

    return [
        NeededResult(needed.name, needed.status, needed.exit_code, read=partial(read, needed.output))
        for needed in task.needed
    ]


class NeedsWriter:
    """Fills the directory of one attempt. While Redis is unavailable, it waits."""

    def __init__(self, directory: Path, cancelled: Cancellation, timeout: float = math.inf) -> None:
        """`timeout` is the task's."""
        self._directory = directory
        self._cancelled = cancelled
        self._wait = InputWait("the results of the tasks that it needs", timeout, cancelled, SystemClock())
        self._late_output_seconds_left = LATE_OUTPUT_TIMEOUT

    def write(self, results: Callable[[], Sequence[NeededResult]]) -> list[IncompleteInput]:
        """Create a subdirectory for each result. Returns the entries that can't be read. Raises OSError.

        Returns early if the attempt is cancelled; its command must not start then.
        """
        try:
            return self._write_all(map(self._with_retrying_reader, self._retry_while_unavailable(results)))
        except _CancelledError:
            return []

    def write_granted(self, needs: GrantedNeeds) -> list[IncompleteInput]:
        """Like `write`, for results that are in memory. It never waits."""
        return self._write_all(needs.results)

    def _with_retrying_reader(self, result: NeededResult) -> NeededResult:
        """Return the result with a reader that outlasts an outage, and ends at a cancellation."""
        read = result.read
        if not read:
            return result
        return replace(result, read=lambda offset: self._retry_while_unavailable(partial(read, offset)))

    def _write_all(self, results: Iterable[NeededResult]) -> list[IncompleteInput]:
        incomplete: list[IncompleteInput] = []
        for result in results:
            # A deleted task has no folder.
            if result.status is not None:
                folder = self._directory / result.name
                folder.mkdir()
                _write_line(folder / "status", result.status)
                _write_line(folder / "exitCode", result.exit_code)
                incomplete += filter(None, [_write_value(result, folder), self._write_output(result, folder)])
        return incomplete

    def _write_output(self, result: NeededResult, folder: Path) -> IncompleteInput | None:
        output = folder / "output"
        with output.open("wb") as file:
            missing = self._copy(result.read, file, is_http_call=result.is_http_call) if result.read else ""
        missing = missing or _FLAWS.get(result.output_flaw, result.output_flaw)
        if not missing:
            # `grep -r` and `find -type f` skip a link, so they don't read the text twice.
            (folder / "log").symlink_to(output.name)
            return None
        output.rename(folder / "log")
        _write_line(folder / "truncated", missing)
        return withhold(output, f"is incomplete: {missing}. If a part is enough, read `log` instead")

    def _copy(self, read: Callable[[int], OutputPart], file: BinaryIO, *, is_http_call: bool) -> str:
        """Copy an output to the file. Returns what is missing, or ''."""
        offset = 0
        previous_end = b""
        has_gap = False
        while True:
            page = read(offset)
            offset += file.write(page.data)
            searched = previous_end + page.data
            has_gap = has_gap or _GAP_MARK in searched
            previous_end = searched[-len(_GAP_MARK) :]
            if page.complete and has_gap:
                return "a part of it did not reach dts"
            if page.complete:
                return _describe_cut(offset, page.lost, is_http_call=is_http_call) if page.lost else ""
            if not page.data:
                if self._late_output_seconds_left <= 0:
                    file.write(MISSING_END)
                    return "its end did not reach dts"
                self._late_output_seconds_left -= RETRY_INTERVAL
                self._wait.pause(RETRY_INTERVAL)

    def _retry_while_unavailable[T](self, read: Callable[[], T]) -> T:
        while not self._cancelled.is_set():
            try:
                return self._wait.request(read)
            except Unavailable:
                self._wait.pause(RETRY_INTERVAL)
        raise _CancelledError
