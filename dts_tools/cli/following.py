"""Prints the output of a run as it comes. In a workflow, each line begins with the name of its task."""

import threading
from collections.abc import Callable, Mapping, Sequence
from functools import cache, partial
from typing import NamedTuple, cast

from common.domain.status import Answer, Status
from common.features.stage5.manual_waits import duration_in
from common.features.workflows.answers import StepDocument
from common.features.workflows.steps import PAGE, counts_text, label, listed_tasks, steps_of
from dts_client.status import Submitted
from dts_tools.cli.api_task import AnyTask
from dts_tools.cli.approval_notes import ApprovalNotes
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.run_names import FoundRun, NotCreated, run_to_read, tasks_of
from dts_tools.cli.steps import LARGE, read_steps, rest_if_large
from dts_tools.cli.views.output import TaskOutput
from dts_tools.cli.views.times import format_duration
from dts_tools.cli.views.workflow import print_log_command, print_run_warnings, tree_of
from dts_tools.cli.waiting import exit_for, watch_task
from dts_tools.cli.watcher import LogPosition, TaskWatcher
from dts_tools.cli.workflows import noting_workflow_continues, require_workflow, watch_workflow
from dts_tools.output.console import on_terminal, one_line, print_note, status_cell
from dts_tools.output.exit_codes import ExitCode

LONGEST_LINE = 65_536
"""Bytes of output without a line end that are held back."""
COUNTS_EVERY = 5.0
"""Seconds between two lines with the counts of a large fan-out."""
EVER = "1970-01-01T00:00:00.000Z"


class Shown(NamedTuple):
    """Which output is printed, and how; see TaskOutput."""

    skipped: Mapping[str, int] | None = None
    """How many attempts of each task are left out. By default, all before the one that is seen first."""
    children: bool = False
    raw: bool = False
    encoding: str = ""
    follows: bool = False


class _TaskFollower:
    """Prints whole lines of one task, so that they don't mix with those of the others."""

    def __init__(
        self, connection: TaskConnection, task: StepDocument, read_model: Callable[[], AnyTask], shown: Shown
    ) -> None:
        """`read_model` returns any task of its step: they all have the same encoding of output."""
        self._read_model, self._shown = read_model, shown
        self._watcher = TaskWatcher(connection.tasks, connection.clock, task["taskId"], follows=shown.follows)
        skipped = max(task["attempt"] - 1, 0) if shown.skipped is None else shown.skipped.get(task["taskId"], 0)
        self._prefix, self._child = b"", ""
        self._attempt = skipped + 1
        self._at = LogPosition(0)
        self._unfinished = b""
        self._read = LogPosition(0)
        self._output: TaskOutput | None = None
        self.ended = False
        self.exit_code = ExitCode.OK
        """Whether all of its output was printed."""

    def advance(self, task: StepDocument, prefix: str) -> bool:
        """Print what is new, given the task's entry in its workflow. Returns whether there was anything."""
        before = (self._attempt, self._at)
        final = Status(task["status"]).final
        self._prefix = prefix.encode()
        if task.get("child", self._child) != self._child:
            self._child = task["child"]
            print_note(*filter(None, (_name(task), _for(task))), f"started a run: dts logs {self._child}")
        last_with_output = 0 if self._child else task["attempt"] - (1 if task.get("silent") else 0)
        while self._attempt <= last_with_output:
            over = final or self._attempt < task["attempt"]
            self._at = self._watcher.read(self._attempt, self._at, self._write, over=over)
            if not over:
                break
            self.end_line()
            self._attempt += 1
            self._read += self._at
            self._at = LogPosition(0)
            if self._attempt <= task["attempt"]:
                print_note(f"{_name(task)} attempt {self._attempt}")
        if final:
            self.ended = True
            self.exit_code = exit_for(self._read)
        return final or before != (self._attempt, self._at)

    def await_output(self, *, news: bool) -> None:
        """Wait a moment, or until the task has more output or has ended."""
        self._watcher.await_output(self._attempt, self._at, news=news, brief=True)

    def _write(self, data: bytes) -> None:
        if self._output is None:
            spec = self._read_model().spec
            self._output = TaskOutput(raw=self._shown.raw, encoding=self._shown.encoding, usual=spec.output_encoding)
        *lines, self._unfinished = (self._unfinished + data).split(b"\n")
        self._output.write(b"".join(self._prefix + line + b"\n" for line in lines))
        if len(self._unfinished) > LONGEST_LINE:
            self.end_line()
        if on_terminal():
            # Its colours must not reach the lines of other tasks.
            self._output.end()

    def end_line(self) -> None:
        """Print the last line, which has no line end."""
        if self._unfinished:
            self._write(b"\n")


class _StepsFollower:
    """Prints the output of the tasks that the steps list, and the counts of fan-outs."""

    def __init__(self, connection: TaskConnection, shown: Shown, outer: str = "") -> None:
        """For a child run, `outer` is the beginning of all names, like "deploy / "."""
        self._connection, self._shown, self._outer = connection, shown, outer
        self._children: dict[str, _StepsFollower] = {}
        self.tasks: dict[str, _TaskFollower] = {}
        self.succeeded = 0
        """How many tasks of fan-outs were followed to their success."""
        self._models: dict[str, Callable[[], AnyTask]] = {}
        self._ended: set[str] = set()
        self._counted: dict[str, tuple[float, str]] = {}
        """When the counts of each fan-out were last printed, and their text."""

    def advance(self, steps: Sequence[StepDocument]) -> bool:
        """Print what is new. Returns whether there was anything."""
        width, news = max(len(_name(task)) for task in listed_tasks(steps)), False
        for name, _, step in tree_of(steps):
            # On a terminal, the counts of a large fan-out replace a line for the end of each task.
            quiet = on_terminal() and sum(step.get("counts", {}).values()) > PAGE
            for task in sorted(listed_tasks([step]), key=lambda task: (len(task["name"]), task["name"])):
                if task["name"] not in self.tasks:
                    self.tasks[task["name"]] = self._follower(name, task)
                if not (follower := self.tasks[task["name"]]).ended:
                    prefix = f"{_name(task):<{width}} | " if on_terminal() else f"{_name(task)}\t"
                    news |= follower.advance(task, self._outer + prefix) | self._advance_child(task)
                    self.succeeded += task is not step and task["status"] == Status.SUCCESS
                    if Status(task["status"]).final and (not quiet or task["status"] == Status.FAILED):
                        _print_end(self._outer + _name(task), task)
            if "counts" in step and name not in self._ended:
                self._print_counts(step, meanwhile=quiet)
        return news

    def end(self) -> int:
        """Print all unfinished lines, and return whether output is missing, as an exit code."""
        for task in self.tasks.values():
            task.end_line()
        codes = [child.end() for child in self._children.values()]
        return max([*codes, *(task.exit_code for task in self.tasks.values())])

    def _advance_child(self, task: StepDocument) -> bool:
        connection, run = self._connection, task.get("child") if self._shown.children else None
        found = run and self._watcher(run).request(partial(connection.tasks.workflow, run))
        if not (run and found):
            return False
        child = self._children.setdefault(
            run, _StepsFollower(connection, self._shown, f"{self._outer}{_name(task)} / ")
        )
        return child.advance(steps_of(found["tasks"]))

    def _watcher(self, run_id: str) -> TaskWatcher:
        return TaskWatcher(self._connection.tasks, self._connection.clock, run_id, follows=self._shown.follows)

    def _follower(self, step: str, task: StepDocument) -> _TaskFollower:
        if step not in self._models:
            self._models[step] = cache(self._watcher(task["taskId"]).task)
        return _TaskFollower(self._connection, task, self._models[step], self._shown)

    def _print_counts(self, step: StepDocument, *, meanwhile: bool) -> None:
        name, now, text = step["name"], self._connection.clock.monotonic(), counts_text(step)
        printed_at, printed = self._counted.setdefault(name, (now, text))
        if Status(step["status"]).final:
            self._ended.add(name)
            _print_end(name, step)
        elif meanwhile and text != printed and now - printed_at >= COUNTS_EVERY:
            self._counted[name] = now, text
            print_note(f"{name}: {text}")


def follow_run(
    connection: TaskConnection,
    run: FoundRun,
    *,
    as_json: bool = False,
    skipped: Mapping[str, int] = {},
    existed: bool = False,
) -> int:
    """Do what --wait asks for: print the run's output, or at its end its JSON. Returns the exit code."""
    if run.is_workflow:
        return (
            watch_workflow(connection, run.id, as_json=True)
            if as_json
            else follow_workflow(connection, run.id, Shown(skipped))
        )
    encoding = TaskWatcher(connection.tasks, connection.clock, run.id).task().spec.output_encoding
    submitted, attempt = Submitted(run.id, Answer.SAME if existed else Answer.OK), skipped.get(run.id, 0) + 1
    return watch_task(connection, submitted, encoding=encoding, follow=not as_json, as_json=as_json, attempt=attempt)


def once_created(connection: TaskConnection, name: str) -> FoundRun:
    """Like `run_to_read`, but wait for a run that its schedule has not created yet."""
    note = cache(print_note)
    watcher = TaskWatcher(connection.tasks, connection.clock, name, follows=True)
    find = partial(run_to_read, connection, name)
    ask: Callable[[], FoundRun] = find
    while True:
        try:
            return ask()
        except NotCreated as error:
            note(f"{error.message}.")
        connection.clock.wait(threading.Event(), 1)
        ask = partial(watcher.request, find)


def attempts_so_far(connection: TaskConnection, runs: Sequence[FoundRun]) -> dict[str, int]:
    """Return how many attempts each task of these runs has had."""
    attempts: dict[str, int] = {}
    for run in runs:
        if not run.is_task:
            tasks = tasks_of(connection, run)
            attempts |= {task["taskId"]: task["attempt"] for task in tasks if Status(task["status"]).final}
        elif task := connection.tasks.get(run.id):
            attempts[run.id] = task.attempt
    return attempts


def print_workflow_output(connection: TaskConnection, workflow_id: str, shown: Shown) -> int:
    """Print the output that the latest attempts of all tasks have so far, and return the exit code."""
    workflow = require_workflow(connection, workflow_id)
    follower = _StepsFollower(connection, shown)
    follower.advance(steps_of(workflow["tasks"]))
    code = follower.end()
    if not Status(workflow["status"]).final:
        print_note(f"The run is {workflow['status']}; `dts logs -f {workflow_id}` follows it.")
    return code


def follow_workflow(connection: TaskConnection, workflow_id: str, shown: Shown) -> int:
    """Print the output of all tasks until the workflow has ended, and return the exit code."""
    watcher = TaskWatcher(connection.tasks, connection.clock, workflow_id, follows=True)
    follower, approvals = _StepsFollower(connection, shown._replace(follows=True)), ApprovalNotes(connection)
    since = last_end = EVER
    awaited = set[str]()
    print_note(f"workflow {workflow_id}")
    with noting_workflow_continues(workflow_id):
        while True:
            workflow = watcher.request(partial(read_steps, connection, workflow_id, since=since))
            steps, tasks = workflow["steps"], listed_tasks(workflow["steps"])
            if Status(workflow["status"]).final:
                break
            news = follower.advance(steps)
            # One poll behind, because tasks also end while the server reads the others.
            since, last_end = last_end, max(last_end, *(task["finishedAt"] or "" for task in tasks))
            watcher.request(partial(approvals.of_workflow, workflow))
            runs = {step["behind"] for step in steps if step.get("behind")}
            rates = {f"the rate {task['waitsForRate']}" for task in tasks if task.get("waitsForRate")}
            for cause in (runs | rates) - awaited:
                awaited.add(cause)
                print_note(f"waits for {cause}")
            rest_if_large(connection, workflow)
            active = [
                task for task in tasks if not (Status(task["status"]).final or task["waitsFor"] or task.get("held"))
            ]
            # A request can wait for only one task. So several that run side by side are polled, until one is left.
            if len(active) == 1:
                follower.tasks[active[0]["name"]].await_output(news=news)
            else:
                watcher.rest(news=news)
        follower.advance(steps)
        if follower.succeeded < sum(step.get("counts", {}).get("succeeded", 0) for step in steps) or (
            len(follower.tasks) < sum(workflow["counts"].values()) <= LARGE
        ):
            # Polls miss the tasks that never started, and others if the server's clock was set back.
            follower.advance(steps_of(watcher.request(partial(require_workflow, connection, workflow_id))["tasks"]))
    _print_end(workflow_id, cast(StepDocument, workflow))  # It has the status and times of a step.
    # --wait does not print the output of child runs.
    print_log_command(workflow_id, [task for task in tasks if task.get("child")])
    print_run_warnings(workflow)
    if workflow["status"] != Status.SUCCESS:
        return ExitCode.FAILED
    return follower.end()


def _name(task: StepDocument) -> str:
    """People see a task by its machine or item, and programs by its name."""
    return one_line(label(task)) if on_terminal() else str(task["name"])


def _for(task: StepDocument) -> str:
    """Return the machine or item of a task, unless `_name` has it."""
    return f"for {one_line(task['title'])}" if task.get("title") and not on_terminal() else ""


def _print_end(name: str, ended: StepDocument) -> None:
    """Print one line on stderr about the end of a task or workflow."""
    seconds = duration_in(ended)
    error = (ended.get("error") or "").removeprefix("skipped: ")
    parts = (
        "" if seconds is None else f"after {format_duration(seconds)}",
        f"on {ended['agent']}" if ended.get("agent") else _for(ended),
        f"({counts_text(ended)})" if "tasks" in ended else "",
        f"– {error}" if error else "",
    )
    status = status_cell(ended["status"], ended.get("warnings"))
    print_note(name, "SKIPPED" if ended.get("skipped") else status, *filter(None, parts))
