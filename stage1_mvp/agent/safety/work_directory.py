"""WorkDirectory: the directory of one boot's tasks. BootRecovery clears the directories of dead boots.

A boot is one run of an agent, from its start until it stops or loses its lease. Each boot has a new id.
"""

import contextlib
import os
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path

from common.contracts import Report
from common.domain.attempt import FinishedAttempt
from common.executors.containment.orphans import kill_by_environment
from common.executors.containment.stale_groups import kill_recorded_groups, record_groups
from common.executors.directory import ShortPathLink, lock_directory, remove_directory
from common.process.service import Service
from common.text.phrases import phrase
from stage1_mvp.agent.safety.spool import Spool

IDLE_INTERVAL = 60.0
"""Seconds between two steps of the BootRecovery after it has done its work."""


class WorkDirectory:
    """The directory `<work>/<agent>/<boot>`. Its boot locks it, so that other boots can see that the boot still runs.

    Two clusters can share a machine, a directory and an agent id without touching each other's tasks.
    """

    def __init__(self, parent: Path, boot_id: str) -> None:
        """Set up the directory `parent/boot_id` for the tasks of one run of the agent. `open` creates it."""
        self._parent = parent
        self._boot_id = boot_id
        self.path = parent / boot_id
        self._lock_fd: int | None = None
        self._cgroups: Sequence[Path] = ()

    def open(self, cgroups: Sequence[Path] = ()) -> None:
        """Create and lock the directory, and record in it the cgroups (Linux process groups) of this agent's tasks.

        If the agent crashes, its next run reads that record, and ends the processes in these cgroups. If the directory
        can't be created, nothing is raised, and `check` tries again.
        """
        self._cgroups = cgroups
        self.check()

    def check(self) -> str:
        """Return why no task can run in the directory, or '' if tasks can run. A deleted directory is created again."""
        try:
            if not self._exists_and_is_locked():
                # Release the lock of a deleted directory first.
                self.unlock()
                self.path.mkdir(0o700, parents=True, exist_ok=True)
                self._lock_fd = lock_directory(self.path)
                record_groups(self.path, self._cgroups)
            disk = os.statvfs(self.path)
        except OSError as error:
            return phrase(
                "directory.unusable",
                "can't use the directory {} (DTS_WORK_DIR): {}",
                str(self._parent),
                str(error.strerror),
            )
        if not os.access(self.path, os.W_OK):
            # `phrase` takes a message id for translation, an English template, and its values.
            return phrase("directory.read-only", "can't write to the directory {} (DTS_WORK_DIR)", str(self._parent))
        # A file system without a fixed number of blocks or inodes reports a total of 0.
        out_of_blocks = disk.f_blocks > 0 and disk.f_bavail == 0
        out_of_inodes = disk.f_files > 0 and disk.f_favail == 0
        if out_of_blocks or out_of_inodes:
            return phrase("directory.full", "the disk of the directory {} (DTS_WORK_DIR) is full", str(self._parent))
        return ""

    def clean_up_dead_boots(self) -> None:
        """Kill the processes that dead runs of this agent have left, and delete their directories. May take seconds."""
        for directory in self._directories_of_other_boots():
            try:
                lock_fd = lock_directory(directory)
            except OSError:
                # The directory's owner still runs, or has just deleted the directory.
                continue
            # Find the processes in two ways: by the recorded cgroups, and by the boot id in their environment.
            kill_recorded_groups(directory)
            kill_by_environment({"DTS_BOOT": directory.name}, except_pid=os.getpid())
            # A directory with a long path also has a short symbolic link in the temporary directory.
            ShortPathLink(directory.absolute()).remove()
            remove_directory(directory)
            os.close(lock_fd)

    def remove(self) -> None:
        """Delete the directory. Call it after all tasks have ended."""
        if self._lock_fd is not None:
            ShortPathLink(self.path.absolute()).remove()
            remove_directory(self.path)
            self.unlock()

    def unlock(self) -> None:
        """Unlock the directory and keep it."""
        if self._lock_fd is not None:
            os.close(self._lock_fd)
            self._lock_fd = None

    def _exists_and_is_locked(self) -> bool:
        if self._lock_fd is None:
            return False
        # A deleted directory has no links.
        return os.fstat(self._lock_fd).st_nlink > 0

    def _directories_of_other_boots(self) -> Iterator[Path]:
        """Yield the work directories of this agent's other runs. Each is named after its boot id."""
        with contextlib.suppress(OSError), os.scandir(self._parent) as entries:
            for entry in entries:
                if entry.name != self._boot_id and entry.is_dir(follow_symlinks=False):
                    yield Path(entry)


class BootRecovery(Service):
    """Ends processes of earlier boots, removes their directories, and reports results that they left on disk.

    Afterwards the service sets `done`, and the tasks of the earlier boots can run again.
    """

    name = "inherit"

    def __init__(self, work_directory: WorkDirectory, spool: Spool, report: Report) -> None:
        self._work_directory = work_directory
        self._spool = spool
        self._report = report
        self.done = threading.Event()

    def step(self) -> float:
        """Once after a restart, kill leftover task processes, and report the results that were left on disk."""
        if not self.done.is_set():
            self._work_directory.clean_up_dead_boots()
            self._spool.replay(self._report)
            self.done.set()
        return IDLE_INTERVAL

    def read_unreported_results(self) -> list[FinishedAttempt]:
        """Return the unsent results that earlier runs of the agent left on disk. Thread-safe."""
        try:
            return [] if self.done.is_set() else self._spool.read_unreported_results()
        except OSError:
            # `step` gets the same error, and logs it.
            return []
