"""SandboxPlaces: the directories of a worker in a sandbox.

A running sandbox can't be given more directories, and must not see the work directory, which has those of all attempts.
So the worker has directories of its own. The agent moves the contents of a call's directories there, and later back.

The worker can't replace its directories, because they are mount points. It can replace anything in them at any time, so
the agent only renames their entries, which follows no link.
"""

# Each call uses this, and texts take a fraction of the time of paths.
# ruff: noqa: PTH101, PTH104, PTH208

import os
from dataclasses import replace
from pathlib import Path

from common.domain.task import Task
from common.executors.directory import empty_directory, remove_directory
from common.executors.reuse.places import WorkerPlaces
from common.executors.user import TaskUser

ARTIFACTS = "TASK_ARTIFACTS"


class SandboxPlaces(WorkerPlaces):
    """Secret files need no links: the sandbox keeps those of its first call, and all others have equal ones."""

    def __init__(self, work_dir: Path, user: TaskUser | None) -> None:
        self._borrowed: dict[str, str] = {}
        """The directory of the current call for each one of the worker."""
        super().__init__(work_dir, user, links=False)
        try:
            for directory in (self.files, self._needs, self._artifacts):
                self._create(directory)
        except OSError:
            self.remove()
            raise

    @property
    def _needs(self) -> str:
        return f"{self.private}.needs"

    @property
    def _artifacts(self) -> str:
        return f"{self.private}.artifacts"

    def for_start(self, task: Task) -> Task:
        files = task.paths.files and self.files
        writable = tuple(filter(None, (files, self._needs, self._artifacts)))
        return replace(task, paths=replace(task.paths, files=files, writable=writable))

    def receive(self, task: Task, needs: str | None) -> tuple[Task, str | None]:
        self.borrow_files(task.paths.files)
        if needs:
            self._borrow(needs, self._needs)
        if task.paths.artifacts:
            self._borrowed[self._artifacts] = task.paths.artifacts
            env = {**task.spec.env, ARTIFACTS: self._artifacts}
            task = replace(task, spec=task.spec.model_copy(update={"env": env}))
        return task, needs and self._needs

    def borrow_files(self, directory: str) -> None:
        if directory and self.files not in self._borrowed:
            self._borrow(directory, self.files)

    def return_files(self) -> str:
        problem = ""
        while self._borrowed:
            own, of_call = self._borrowed.popitem()
            try:
                _move_entries(own, of_call)
            except OSError as error:
                problem = f"its files can't be moved out of its sandbox: {error.strerror}"
        return problem

    def remove(self) -> None:
        super().remove()
        for directory in (self.files, self._needs, self._artifacts):
            remove_directory(directory)

    def _borrow(self, of_call: str, own: str) -> None:
        self._borrowed[own] = of_call
        _move_entries(of_call, own)

    def _renew(self, directory: str) -> None:
        # The sandbox would not see a new directory.
        empty_directory(directory)


def _move_entries(source: str, target: str) -> None:
    # A call may have changed the mode.
    os.chmod(source, 0o700)
    for name in os.listdir(source):
        old = f"{source}/{name}"
        new = f"{target}/{name}"
        try:
            os.rename(old, new)
        except PermissionError:
            # Only root can move a read-only folder, such as a copy of one.
            _make_writable(old)
            os.rename(old, new)


def _make_writable(folder: str) -> None:
    handle = os.open(folder, os.O_PATH | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        os.chmod(f"/proc/self/fd/{handle}", 0o700)
    finally:
        os.close(handle)
