"""ResumedProgress: finds out whether an attempt continues from the progress of an earlier one, or starts over."""

import os
import re

from common.domain.task import TaskSpec
from common.executors.read_watch import READ, ReadWatch

_TESTS_FILE = re.compile(r"""-[efrs] +"?\$\{?TASK_PROGRESS""")
"""A script can also continue just because the file exists, which no watch sees."""


class ResumedProgress:
    """Watches the file in which an attempt gets that progress, until the attempt changes it. Raises OSError."""

    def __init__(self, path: str, spec: TaskSpec) -> None:
        self._path = path
        self._tests_file = bool(_TESTS_FILE.search(str(spec.content)))
        # Any write then changes the time, however coarse the clock is.
        os.utime(path, (0, 0), follow_symlinks=False)
        self._watch: ReadWatch | None = ReadWatch(path, READ)
        self.started_over = False
        """Whether the attempt has replaced the value without reading it, like a task that only shows a bar."""

    def is_replaced(self) -> bool:
        """Return whether the attempt has changed the file. From then on, reads no longer count."""
        if self._watch is None:
            return True
        if self._is_unchanged():
            return False
        self.started_over = not (self._tests_file or self._watch.has_happened())
        self.close()
        return True

    def close(self) -> None:
        """Stop watching."""
        if self._watch:
            self._watch.close()
            self._watch = None

    def _is_unchanged(self) -> bool:
        try:
            return os.lstat(self._path).st_mtime == 0
        except OSError:
            return False
