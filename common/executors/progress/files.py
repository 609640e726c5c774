"""ProgressFiles: the files $TASK_PROGRESS of an agent's attempts.

An executor calls `open` before its command, and `close` after it. The reporter calls `poll` in between, and `finish`
for the result. The file exists only if there is a value, so most attempts cause no read and no write.
"""

import os
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass

from common.domain.progress import ProgressUpdate
from common.domain.task import Task
from common.executors.progress.resumed import ResumedProgress
from common.executors.progress.tracker import ProgressTracker
from common.executors.user import TaskUser
from common.executors.written_file import NotOwnFile, read_written
from dts_client.checkpoints import READ_BYTES, BadProgress, parse_value

PROGRESS_FILE_NAME = "progress"
"""The file's name. It has a directory of its own, because commands like `git clone` expect an empty one to work in."""
READ_INTERVAL = 1.0
"""Seconds between two reads of a file. So an attempt causes at most one write to the store in that time."""
MAX_UNFINISHED_READS = 100
"""After so many reads in a row that find no whole line, the task is not just in the middle of a write."""


@dataclass(slots=True)
class _OpenFile:
    task: Task
    path: str
    user: TaskUser | None
    opened_at: float
    resumed: ResumedProgress | None = None
    next_read: float = 0.0
    unfinished_reads: int = 0

    def read(self, *, lock: bool = False) -> str | None:
        """Return the value; '' if the file is empty or locked, and None if it is missing. Raises BadProgress."""
        uid = self.user.uid if self.user else os.geteuid()
        try:
            return parse_value(read_written(self.path, uid, READ_BYTES, lock=lock))
        except BlockingIOError:
            return ""
        except NotOwnFile, IsADirectoryError, PermissionError:
            raise BadProgress("not-a-file") from None
        except OSError:
            return None


class ProgressFiles:
    """Watches the files in which running attempts report their progress. Thread-safe."""

    def __init__(self, now: Callable[[], float] = time.monotonic) -> None:
        self.has_secret: Callable[[Task, str], bool] = lambda *_: False
        """Returns whether a text would be masked in the task's output. Stage 5 sets it."""
        self.has_artifacts: Callable[[Task], bool | None] = lambda _: None
        """Returns whether a running attempt has written artifacts. Stage 5 sets it."""
        self._now = now
        self._lock = threading.Lock()
        self._open_files: dict[tuple[str, int], _OpenFile] = {}
        self._trackers: dict[tuple[str, int], ProgressTracker] = {}

    def open(self, task: Task, path: str, user: TaskUser | None) -> None:
        """Begin to watch the file in which an attempt reports its progress. Raises OSError.

        If the task has reported progress before, the file is created with that progress in it.
        """
        key = task.task_id, task.attempt
        # A custom executor may run several commands. A tracker has the progress of the previous one.
        last_progress = self._trackers.get(key) or task.progress
        if last_progress:
            # Mode "x" never follows a symbolic link.
            with open(path, "xb") as file:  # noqa: PTH123
                file.write(f"{last_progress.text}\n".encode(errors="replace"))
                if user:
                    os.fchown(file.fileno(), user.uid, user.gid)
        resumed = ResumedProgress(path, task.spec) if last_progress else None
        self._open_files[key] = _OpenFile(task, path, user, self._now(), resumed)

    def close(self, task: Task, *, used: bool) -> None:
        """Stop watching an attempt's progress file, so that its path can be reused. Read it once more if `used`."""
        with self._lock:
            file = self._open_files.pop((task.task_id, task.attempt), None)
            if file and used:
                self._read(file, last=True)
            if file and file.resumed:
                file.resumed.close()

    def poll(self, task: Task) -> ProgressUpdate | None:
        """Read the file of a running attempt if that is due. Returns an update if the value has changed."""
        key = task.task_id, task.attempt
        file = self._open_files.get(key)
        if file is None or (now := self._now()) < file.next_read:
            return None
        file.next_read = now + READ_INTERVAL
        if not exists(file.path):
            return None
        with self._lock:
            return self._read(file, last=False) if self._open_files.get(key) is file else None

    def finish(self, task: Task) -> ProgressUpdate | None:
        """Forget an attempt that has ended. Returns its last progress update, or None if it reported no progress."""
        tracker = self._trackers.pop((task.task_id, task.attempt), None)
        # Updates are numbered from 1, so the number 0 means that there was none.
        if tracker and tracker.update.number:
            return tracker.update
        return None

    def _read(self, file: _OpenFile, *, last: bool) -> ProgressUpdate | None:
        if file.resumed and not file.resumed.is_replaced():
            # The agent's own read would count as the task's.
            return None
        task = file.task
        first = ProgressTracker(str(task.progress or ""), file.opened_at)
        tracker = self._trackers.setdefault((task.task_id, task.attempt), first)
        before = tracker.update
        try:
            text = file.read() if last else _read_while_written(file)
        except BadProgress as error:
            tracker.drop(str(error))
        else:
            # An attempt that has started over can reach the same value as the earlier one.
            is_first = file.resumed and file.resumed.started_over and not before.text
            if text and (text != tracker.text or is_first):
                self._record_value(file, text, tracker)
        return None if tracker.update is before else tracker.update

    def _record_value(self, file: _OpenFile, text: str, tracker: ProgressTracker) -> None:
        if self.has_secret(file.task, text):
            tracker.drop("secret")
        else:
            tracker.keep(text, self._now())
            started_over = bool(file.resumed and file.resumed.started_over)
            tracker.describe(has_artifacts=self.has_artifacts(file.task), started_over=started_over)


def exists(path: str) -> bool:
    """Like os.path.lexists, but several times as fast for a missing file."""
    return os.access(path, os.F_OK, follow_symlinks=False)


def _read_while_written(file: _OpenFile) -> str | None:
    """Like `file.read`, but try again at the next poll if the task is writing. A fast loop does so most of the time."""
    may_retry = file.unfinished_reads < MAX_UNFINISHED_READS
    try:
        text = file.read(lock=True)
    except BadProgress as error:
        if str(error) != "unfinished" or not may_retry:
            raise
        text = ""
    if text != "":
        file.unfinished_reads = 0
    elif may_retry:
        file.unfinished_reads += 1
        file.next_read = 0.0
    return text
