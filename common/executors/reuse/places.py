"""WorkerPlaces: the directories of a worker. Their paths never change, because modules keep them."""

import os
import tempfile
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from common.executors.directory import FREE_PREFIX, remove_directory
from common.executors.progress.files import PROGRESS_FILE_NAME
from common.executors.user import TaskUser

_PASS_THROUGH = 0o711


class WorkerPlaces:
    """The private directory of a worker's calls, and links to the secret files of the current one. Raises OSError."""

    def __init__(self, work_dir: Path, user: TaskUser | None, *, links: bool) -> None:
        self._user, self._links = user, ""
        work_dir.mkdir(0o700, parents=True, exist_ok=True)
        self.private = tempfile.mkdtemp(prefix=FREE_PREFIX, dir=work_dir.absolute())
        self.files, self._borrowed_from = f"{self.private}.files", ""
        self._for_progress = f"{self.private}.{PROGRESS_FILE_NAME}"
        self.progress = f"{self._for_progress}/{PROGRESS_FILE_NAME}"
        """The file $TASK_PROGRESS."""
        try:
            self._create(self._for_progress)
            if user:
                user.give(self.private)
            if links:
                # It stays the agent's, so the task can't put anything where the agent writes.
                self._links = tempfile.mkdtemp(prefix=FREE_PREFIX, dir=work_dir.absolute())
                Path(self._links).chmod(_PASS_THROUGH)
        except OSError:
            self.remove()
            raise

    def link_of(self, variable: str) -> str:
        """Return the path at which each call finds the secret file of this variable."""
        return f"{self._links}/{variable}"

    def link(self, files: Mapping[str, str]) -> None:
        """Point the links to these files, by their variables."""
        for variable, path in files.items():
            link = Path(self.link_of(variable))
            link.unlink(missing_ok=True)
            link.symlink_to(path)

    def borrow_files(self, directory: str) -> None:
        """Move an attempt's copy of its files, if it has one, to `files`. A link would not do: modules resolve it."""
        if directory and not self._borrowed_from:
            Path(directory).rename(self.files)
            self._borrowed_from = directory

    def return_files(self) -> None:
        """Move that copy back, unless the call has deleted it."""
        if self._borrowed_from:
            with suppress(OSError):
                Path(self.files).rename(self._borrowed_from)
            remove_directory(self.files)
            self._borrowed_from = ""

    def empty(self, *, progress: bool = False) -> bool:
        """Replace the private directory, or that for `progress`, by an empty one. Returns whether it could."""
        directory = self._for_progress if progress else self.private
        remove_directory(directory)
        try:
            self._create(directory)
        except OSError:
            return False
        return True

    def _create(self, directory: str) -> None:
        os.mkdir(directory, 0o700)  # noqa: PTH102
        if self._user:
            self._user.give(directory)

    def remove(self) -> None:
        """Delete the directories."""
        self.return_files()
        for directory in filter(None, (self.private, self._for_progress, self._links)):
            remove_directory(directory)
