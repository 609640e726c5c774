"""WorkerPlaces: the directories of a worker. Their paths never change, because modules keep them."""

import os
import tempfile
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from common.domain.task import Task, TaskSpec
from common.executors.directory import FREE_PREFIX, remove_directory
from common.executors.progress.files import PROGRESS_FILE_NAME
from common.executors.user import TaskUser

_PASS_THROUGH = 0o711


def secret_files(spec: TaskSpec) -> dict[str, str]:
    """Return the paths of an attempt's secret files, by their variables."""
    return {name: spec.env[name] for name in spec.secret_files if name in spec.env}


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

    def for_start(self, task: Task) -> Task:
        """Return the worker's first task with the paths that all its calls share."""
        links = {name: f"{self._links}/{name}" for name in secret_files(task.spec)}
        spec = task.spec.model_copy(update={"env": {**task.spec.env, **links}})
        return replace(task, spec=spec, paths=replace(task.paths, files=task.paths.files and self.files))

    def receive(self, task: Task, needs: str | None) -> tuple[Task, str | None]:
        """Give the worker the files of a call. Returns its task and its $TASK_NEEDS as the worker sees them."""
        self.borrow_files(task.paths.files)
        for variable, path in secret_files(task.spec).items():
            link = Path(self._links, variable)
            link.unlink(missing_ok=True)
            link.symlink_to(path)
        return task, needs

    def borrow_files(self, directory: str) -> None:
        """Move an attempt's copy of its files, if it has one, to `files`. A link would not do: modules resolve it."""
        if directory and not self._borrowed_from:
            Path(directory).rename(self.files)
            self._borrowed_from = directory

    def return_files(self) -> str:
        """Move that copy back, unless the call has deleted it. Returns why results of the call are lost, or ''."""
        if self._borrowed_from:
            with suppress(OSError):
                Path(self.files).rename(self._borrowed_from)
            remove_directory(self.files)
            self._borrowed_from = ""
        return ""

    def empty(self, *, progress: bool = False) -> bool:
        """Replace the private directory, or that for `progress`, by an empty one. Returns whether it could."""
        directory = self._for_progress if progress else self.private
        try:
            self._renew(directory)
        except OSError:
            return False
        return True

    def _renew(self, directory: str) -> None:
        remove_directory(directory)
        self._create(directory)

    def _create(self, directory: str) -> None:
        os.mkdir(directory, 0o700)  # noqa: PTH102
        if self._user:
            self._user.give(directory)

    def remove(self) -> None:
        """Delete the directories."""
        self.return_files()
        for directory in filter(None, (self.private, self._for_progress, self._links)):
            remove_directory(directory)
