"""Follows a run that is a workflow: prints the output of its tasks as it comes, each line with a name. Internal."""

from collections.abc import Mapping
from functools import partial
from typing import Any

from common.domain.status import Status
from common.domain.timestamps import seconds_between
from dts_tools.cli.approval_notes import ApprovalNotes
from dts_tools.cli.commands.workflow import noting_workflow_continues, require_workflow
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.views.output import TaskOutput
from dts_tools.cli.views.times import format_duration
from dts_tools.cli.views.workflow import print_run_warnings, tree_of
from dts_tools.cli.waiting import exit_for
from dts_tools.cli.watcher import LogPosition, TaskWatcher
from dts_tools.output.console import on_terminal, print_note, status_cell
from dts_tools.output.exit_codes import ExitCode

LONGEST_LINE = 65_536
"""Bytes of output without a line end that are held back."""


class _TaskFollower:
    """Prints whole lines of one task, so that they don't mix with those of the others."""

    def __init__(self, place: TaskConnection, task_id: str, prefix: str) -> None:
        self._watcher = TaskWatcher(place.tasks, place.clock, task_id)
        self._prefix = prefix.encode()
        self._attempt, self._offset, self._unfinished = 1, 0, b""
        self._read = LogPosition(0)
        self._output: TaskOutput | None = None
        self._limit = 0
        self.ended = False
        self.exit_code = ExitCode.OK
        """Whether all of its output was printed."""

    def advance(self, task: Mapping[str, Any]) -> bool:
        """Print what is new, given the task's entry in its workflow. Returns whether there was anything."""
        before, final = (self._attempt, self._offset), Status(task["status"]).final
        while self._attempt <= task["attempt"]:
            over = final or self._attempt < task["attempt"]
            reached = self._watcher.read(self._attempt, self._offset, self._write, over=over)
            self._offset = reached.offset
            if not over:
                break
            self._end_line()
            self._attempt, self._offset, self._read = self._attempt + 1, 0, self._read + reached
            if self._attempt <= task["attempt"]:
                print_note(f"{task['name']} attempt {self._attempt}")
        if final:
            self.ended = True
            _print_end(task["name"], task)
            self.exit_code = exit_for(self._read, self._limit)
        return final or before != (self._attempt, self._offset)

    def await_output(self, *, news: bool) -> None:
        """Wait a moment, or until the task has more output or has ended."""
        self._watcher.await_output(self._attempt, self._offset, news=news, brief=True)

    def _write(self, data: bytes) -> None:
        if self._output is None:
            spec = self._watcher.task().spec
            self._output, self._limit = TaskOutput(usual=spec.output_encoding), spec.output_limit
        *lines, self._unfinished = (self._unfinished + data).split(b"\n")
        self._output.write(b"".join(self._prefix + line + b"\n" for line in lines))
        if len(self._unfinished) > LONGEST_LINE:
            self._end_line()
        if on_terminal():
            # Its colours must not reach the lines of other tasks.
            self._output.end()

    def _end_line(self) -> None:
        if self._unfinished:
            self._write(b"\n")


def follow_workflow(place: TaskConnection, workflow_id: str) -> int:
    """Print the output of all tasks until the workflow has ended, and return the exit code."""
    watcher = TaskWatcher(place.tasks, place.clock, workflow_id)
    followers: dict[str, _TaskFollower] = {}
    approvals = ApprovalNotes(place)
    print_note(f"workflow {workflow_id}")
    with noting_workflow_continues(workflow_id):
        while True:
            workflow = watcher.request(partial(require_workflow, place, workflow_id))
            width, news = max(len(task["name"]) for task in workflow["tasks"]), False
            for name, _, task in tree_of(workflow["tasks"]):
                if name not in followers:
                    prefix = f"{name:<{width}} | " if on_terminal() else f"{name}\t"
                    followers[name] = _TaskFollower(place, task["taskId"], prefix)
                if not followers[name].ended:
                    news |= followers[name].advance(task)
            if Status(workflow["status"]).final:
                break
            approvals.of_workflow(workflow)
            active = [task for task in workflow["tasks"] if not (Status(task["status"]).final or task["waitsFor"])]
            # A request can wait for only one task. So several that run side by side are polled, until one is left.
            if len(active) == 1:
                followers[active[0]["name"]].await_output(news=news)
            else:
                watcher.rest(news=news)
    _print_end(workflow_id, workflow)
    print_run_warnings(workflow)
    if workflow["status"] != Status.SUCCESS:
        return ExitCode.FAILED
    return max(follower.exit_code for follower in followers.values())


def _print_end(name: str, ended: Mapping[str, Any]) -> None:
    """Print one line on stderr about the end of a task or workflow."""
    seconds = seconds_between(ended["startedAt"] or "", ended["finishedAt"] or "")
    error = (ended.get("error") or "").removeprefix("skipped: ")
    parts = (
        "" if seconds is None else f"after {format_duration(seconds)}",
        f"on {ended['agent']}" if ended.get("agent") else "",
        f"– {error}" if error else "",
    )
    status = status_cell(ended["status"], ended.get("warnings"))
    print_note(name, "SKIPPED" if ended.get("skipped") else status, *filter(None, parts))
