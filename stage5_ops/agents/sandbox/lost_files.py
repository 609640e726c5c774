"""Fails a task whose files would vanish with a sandbox that it has not asked for.

Its author may expect the machine, and a script can hide its errors. So a task that names a place which the sandbox does
not show never starts. For other tasks, the home is read-only: a script then stops at the write, and not after it has
deleted what it meant to save. /tmp must be writable, so the files that are left there fail the task afterwards.
"""

import os
import re
from collections.abc import Callable
from dataclasses import replace
from functools import cache

from common.contracts import Cancellation, Executor, Output
from common.domain.result import Reason, Result, failure
from common.domain.status import Status
from common.domain.task import Task
from stage5_ops.agents.sandbox.mounts import PRIVATE, READ_ONLY_HOME, Mounts
from stage5_ops.agents.sandbox.named_paths import named_paths
from stage5_ops.agents.users.executors import with_note

_IN_EACH_SANDBOX = tuple(f"{path}/" for path in (*PRIVATE, "/dev", "/proc"))
_REFUSED_WRITE = re.compile(
    # As in the errors of C programs, Go, Perl and Rust; of Java; and of Python and Node.js.
    rb": [Rr]ead-only file system(?:\r?$| at | \(os error)|\(Read-only file system\)"
    rb"|\[Errno 30\] Read-only|EROFS: read-only"
    # A directory that is missing in the home gives other errors.
    rb"|%(home)b\w.{0,300}: (?:No such file|Directory nonexistent)"
    rb"|(?:can't cd to |No such file or directory: ')%(home)b\w" % {b"home": f"{READ_ONLY_HOME}/".encode()},
    re.MULTILINE,
)
_LONGEST_LINE = 4096
_LONGEST_PATH = 200
_MOST_NAMED = 3


def refusal_of_missing_place(task: Task, read_mounts: Callable[[], Mounts]) -> Result | None:
    """Return the final failure of a task that names a place of the machine which its sandbox does not show."""
    # Most tasks name no path, and don't need the mounts.
    mounts = cache(read_mounts)
    for path in named_paths(task.spec):
        if not path.startswith("/") or (_is_of_machine(path) and not mounts().leads_to_shown(path)):
            problem = f"it was not started: it names {path[:_LONGEST_PATH]}, which its sandbox does not show"
            advice = "set `sandbox: true` if the path is only text, or is on another machine"
            error = f"{problem}. It gets a sandbox {_cause(task)}. To use that path, {_way_out(task)}; or {advice}"
            return replace(failure(Reason.SPAWN_ERROR, error), retryable=False)
    return None


def _is_of_machine(path: str) -> bool:
    # Only the top directory is looked at, so that the error reveals nothing about the machine's files.
    top = "/" + path.split("/")[1]
    return not f"{os.path.normpath(path)}/".startswith(_IN_EACH_SANDBOX) and os.path.isdir(top)  # noqa: PTH112


def _cause(task: Task) -> str:
    if names := task.trust.untrusted_input:
        return f"because it gets untrusted results from {names}"
    return "because no admin wrote it"


def _way_out(task: Task) -> str:
    if task.trust.untrusted_input:
        return "let an admin store the jobs that give those results, or give this task's job `anyInput: true`"
    return "let an admin store or submit it"


def run_without_losses(executor: Executor, task: Task, cancelled: Cancellation, output: Output) -> Result:
    """Run a task with an executor that has a sandbox. A success becomes a failure if a file was not kept."""
    spec = task.spec.model_copy(update={"env": {"HOME": READ_ONLY_HOME, **task.spec.env}})
    watched = _WatchedOutput(output)
    result = executor.run(replace(task, spec=spec), cancelled, watched)
    if not isinstance(result, Result):
        # The runner reports that.
        return result  # type: ignore[unreachable]
    why = f"ran in a sandbox, {_cause(task)}"
    advice = f"Keep files in $TASK_ARTIFACTS, or {_way_out(task)}"
    if watched.has_refused_write:
        harmless = "Set `sandbox: true` if that error does no harm"
        return result.incomplete(
            f"it {why}, and can't write to the machine there; see its output. {advice}. {harmless}"
        )
    if result.left_files and result.status is Status.SUCCESS:
        names = ", ".join(result.left_files[:_MOST_NAMED]) + (", ..." if result.left_files[_MOST_NAMED:] else "")
        scratch = "Put temporary files into $TMPDIR, or set `sandbox: true` if they may be lost"
        return result.incomplete(f"it {why}, and these files were deleted with it: {names}. {advice}. {scratch}")
    if result.reason is Reason.EXIT_CODE:
        note = f"{why}, so it can't change the machine's files, and sees few of them"
        return with_note(result, f"{note}. If it needs them, {_way_out(task)}" if task.trust.untrusted_input else note)
    return result


class _WatchedOutput:
    """Finds the error of a refused write in what `named_paths` can't see, like a script in `files`.

    A script without `set -e` goes on after such an error, and exits with 0.
    """

    def __init__(self, output: Output) -> None:
        self._output = output
        self._open_line = b""
        self.has_refused_write = False

    def write(self, data: bytes) -> None:
        self._output.write(data)
        if self.has_refused_write:
            return
        text = self._open_line + data
        lines, _, open_line = text.rpartition(b"\n")
        self._open_line = open_line[-_LONGEST_LINE:]
        if _REFUSED_WRITE.search(lines):
            self.has_refused_write = any(map(_is_refused_write, lines.splitlines()))


def _is_refused_write(line: bytes) -> bool:
    # Many tools warn that they can't save their settings in a hidden directory, and then do their work.
    return b"/." not in line and bool(_REFUSED_WRITE.search(line))
