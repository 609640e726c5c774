"""Fails a task whose files would vanish with a sandbox that it has not asked for.

Its author may expect the machine. So its home is read-only: a script then stops at the write, and not after it has
deleted what it meant to save. /tmp must be writable, so the files that are left there fail the task afterwards.
"""

import re
from dataclasses import replace

from common.contracts import Cancellation, Executor, Output
from common.domain.result import Reason, Result
from common.domain.status import Status
from common.domain.task import Task
from stage5_ops.agents.sandbox.mounts import READ_ONLY_HOME
from stage5_ops.agents.users.executors import with_note

_REFUSED_WRITE = re.compile(rb"Read-only file system|%b/\w" % READ_ONLY_HOME.encode())
_LONGEST_LINE = 4096
_MOST_NAMED = 3
_WHY = "ran in a sandbox, because no admin wrote it"
_ADVICE = "Keep files in $TASK_ARTIFACTS, or let an admin store the job"


def run_without_losses(executor: Executor, task: Task, cancelled: Cancellation, output: Output) -> Result:
    """Run a task with an executor that has a sandbox. A success becomes a failure if a file was not kept."""
    spec = task.spec.model_copy(update={"env": {"HOME": READ_ONLY_HOME, **task.spec.env}})
    watched = _WatchedOutput(output)
    result = executor.run(replace(task, spec=spec), cancelled, watched)
    if not isinstance(result, Result):
        # The runner reports that.
        return result  # type: ignore[unreachable]
    if watched.has_refused_write:
        return result.incomplete(f"it {_WHY}, and can't write to the machine there; see its output. {_ADVICE}")
    if result.left_files and result.status is Status.SUCCESS:
        names = ", ".join(result.left_files[:_MOST_NAMED]) + (", ..." if result.left_files[_MOST_NAMED:] else "")
        scratch = "Put temporary files into $TMPDIR, or set `sandbox: true` if they may be lost"
        return result.incomplete(f"it {_WHY}, and these files were deleted with it: {names}. {_ADVICE}. {scratch}")
    if result.reason is Reason.EXIT_CODE:
        return with_note(result, f"{_WHY}, so it can't change the machine's files, and sees few of them")
    return result


class _WatchedOutput:
    """Finds the message of a refused write, because a script without `set -e` goes on after it, and exits with 0."""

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
    return b"/." not in line and b"PATH=" not in line and bool(_REFUSED_WRITE.search(line))
