"""Shows the progress while a command waits for a task or follows it, and then its result."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager

from common.clock import Clock
from common.domain.output import as_bytes
from common.domain.result import Reason
from common.domain.status import Status
from common.domain.task_limits import LARGEST_OUTPUT
from common.text.timestamps import seconds_between
from dts_client.marks import plain_returned
from dts_client.status import Submitted
from dts_tools.cli.api_task import AnyTask, json_of
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.views.output import TaskOutput
from dts_tools.cli.views.progress import progress_cell
from dts_tools.cli.views.task import failure_cause
from dts_tools.cli.views.times import format_duration
from dts_tools.cli.watcher import LogPosition, TaskWatcher, follow
from dts_tools.output.console import Cell, print_json, print_note, status_cell, waiting
from dts_tools.output.exit_codes import ExitCode

SHOWN = 1000
"""The longest returned value that is printed with a task's end, in characters."""


def wait_for_end(watcher: TaskWatcher, clock: Clock) -> AnyTask:
    """Block until the task has ended. On a terminal, show its status, time, progress and why it waits."""
    begun = clock.monotonic()
    with waiting() as show:
        for task in watcher.until_final(brief=sys.stderr.isatty()):
            where = f"on {task.agent}, attempt {task.attempt}," if task.agent else "for"
            bar = [progress_cell(task.progress, clock.time(), short=True)] if task.progress else []
            why = [f"– {task.waiting}"] if task.status is Status.PENDING and task.waiting else []
            show(status_cell(task.status), where, format_duration(clock.monotonic() - begun), *bar, *why)
        return task


def follow_output(watcher: TaskWatcher, attempt: int, output: TaskOutput) -> tuple[AnyTask, LogPosition]:
    """Print the log of `attempt` and all later ones as it grows. Returns the task when it has ended."""

    def begins(number: int) -> None:
        output.end()
        print_note(f"attempt {number}")

    found = follow(watcher, attempt, output.write, begins)
    output.end()
    return found


def print_output(watcher: TaskWatcher, task: AnyTask, attempt: int, output: TaskOutput) -> LogPosition:
    """Print the attempt's output so far."""
    over = task.status.final or task.attempt > attempt
    reached = watcher.read(attempt, LogPosition(0), output.write, over=over)
    output.end()
    return reached


def print_result(watcher: TaskWatcher, task: AnyTask, output: TaskOutput) -> LogPosition:
    """Print the output of an ended task. Its log is read only if the result does not have all bytes."""
    data = _all_bytes(task)
    if data is None:
        return print_output(watcher, task, task.attempt, output)
    output.write(data)
    output.end()
    return LogPosition(len(data))


def print_returned(task: AnyTask, output: TaskOutput) -> None:
    """Print the value that the task's function returned as a line of JSON, after its output. None is not printed."""
    if task.result and task.result.returned is not None:
        output.line(plain_returned(task.spec.type, task.result.returned_json))


def _all_bytes(task: AnyTask) -> bytes | None:
    """Return the output if it is certain that the result has all of it, as for short texts in UTF-8."""
    result = task.result
    if task.status is not Status.SUCCESS or not result or not result.whole or task.spec.output_encoding:
        return None
    data = as_bytes(result.output)
    # This character replaces bytes that are not UTF-8.
    return data if len(data) == result.output_bytes and "\ufffd" not in result.output else None


def exit_for(reached: LogPosition) -> ExitCode:
    """Print a warning if output is missing, and return the exit code for it."""
    if reached.lost:
        advice = "To keep so much, let the task write it to a file."
        if reached.printed <= LARGEST_OUTPUT:
            advice = f"To keep so much, use at least --output-limit {reached.printed}, or `outputLimit` in a job."
        missing = f"{reached.lost:,} bytes are missing in the middle of this output."
        print_note(Cell("Warning:", "bold yellow"), f"{missing} {advice}")
    if not reached.complete:
        print_note(
            Cell("Warning:", "bold yellow"), "a part of this output has not arrived. `dts logs` may show it later."
        )
    return ExitCode.INCOMPLETE if reached.lost or not reached.complete else ExitCode.OK


@contextmanager
def noting_task_continues(task_id: str) -> Iterator[None]:
    """If the user stops waiting, print that the task continues."""
    try:
        yield
    except KeyboardInterrupt:
        print_note(f"The task continues: `dts get {task_id}` shows it, `dts cancel {task_id}` stops it.")
        raise


def print_outcome(task: AnyTask, *, after_output: bool = True) -> ExitCode:
    """Print one line on stderr about the task's result, and return the exit code for it."""
    result, seconds = task.result, seconds_between(task.started_at, task.finished_at)
    parts: list[Cell | str] = [task.task_id, status_cell(task.status, task.warnings)]
    if result and result.reason and result.reason != Reason.CANCELLED:
        parts.append(result.reason if result.exit_code is None else f"{result.reason} {result.exit_code}")
    if seconds is not None:
        parts.append(f"after {format_duration(seconds)}")
    if task.agent:
        parts.append(f"on {task.agent}, attempt {task.attempt}")
    if result and result.error:
        parts.append(f"– {result.error}")
    parts += _cause(task, after_output=after_output)
    parts += [f"– warning: {one.message}" for one in task.warnings if not (result and one.message in result.error)]
    if result and result.returned is not None:
        parts.append(f"– returned {_brief(plain_returned(task.spec.type, result.returned_json))}")
    if result and result.background_ended:
        count = result.background_ended
        were = "1 background process was" if count == 1 else f"{count} background processes were"
        parts.append(f"– {were} ended with it")
    print_note(*parts)
    return ExitCode.OK if task.status is Status.SUCCESS else ExitCode.FAILED


def _cause(task: AnyTask, *, after_output: bool) -> list[str]:
    """Return the line that names the error, unless it has just been printed as the end of the output."""
    cause = failure_cause(task)
    is_repeated = after_output and task.result and task.result.output.rstrip().endswith(cause)
    return [f"– {cause}"] if cause and not is_repeated else []


def _brief(text: str) -> str:
    return text if len(text) <= SHOWN else f"{text[:SHOWN]}… (`dts get --json` has all of it)"


def watch_task(
    place: TaskConnection, submitted: Submitted, *, encoding: str, follow: bool, as_json: bool, attempt: int = 1
) -> int:
    """Wait until the task has ended, print its output, or the task as JSON, and return the exit code."""
    watcher = TaskWatcher(place.tasks, place.clock, submitted.task_id, follows=follow)
    with noting_task_continues(submitted.task_id):
        print_note(f"task {submitted.task_id}")
        output = TaskOutput(usual=encoding)
        if follow:
            task, reached = follow_output(watcher, attempt, output)
        else:
            task = watcher.with_output(wait_for_end(watcher, place.clock))
            if as_json:
                print_json({**json_of(task), "answer": submitted.answer})
                # The output itself is not shown here, but whether all of it was kept.
                reached = (
                    watcher.read(task.attempt, LogPosition(0), lambda _: None, over=True)
                    if _is_truncated(task)
                    else LogPosition(0)
                )
            else:
                reached = print_result(watcher, task, output)
        if not as_json:
            print_returned(task, output)
        return print_outcome(task) or exit_for(reached)


def _is_truncated(task: AnyTask) -> bool:
    return task.result is not None and task.result.output_bytes > task.spec.output_limit
