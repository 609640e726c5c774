"""Account: a user of this machine, as whom an agent that is root starts processes."""

import errno
import os
import pwd
import shutil
import stat
import struct
import subprocess
import threading
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

READ_ONLY_HOME = "read-only-home"
"""The name of a home in which no file could be kept. It explains the errors of a task's programs."""
CACHES = (".cache", ".npm", ".m2", ".gradle")
"""The only writable directories of such a home. Tools like pip and npm need them, and nobody misses their files."""
ANSWER_WITHIN = 30.0
"""Seconds for a program that tests a right of the user."""


class Account:
    """See common.executors.user.TaskUser. Its groups are read once. Thread-safe.

    `work_dir` is the directory of the boot, which only root can change.
    """

    def __init__(self, entry: pwd.struct_passwd, work_dir: Path) -> None:
        self.name, self.uid, self.gid = entry.pw_name, entry.pw_uid, entry.pw_gid
        self.has_home = Path(entry.pw_dir).is_dir()
        self.home = entry.pw_dir if self.has_home else str(work_dir / f"{READ_ONLY_HOME}.{self.uid}")
        """Without a home of its own, it gets one that is deleted with the boot. So only caches can be written there."""
        self.groups = os.getgrouplist(self.name, self.gid)
        self.ids = struct.pack(f"{3 + len(self.groups)}I", self.uid, self.gid, len(self.groups), *self.groups)
        self._work_dir = work_dir
        self._copying = threading.Lock()

    def prepare_home(self) -> None:
        """Create the home of an account that has none, unless it is there. Raises OSError."""
        if self.has_home:
            return
        home = Path(self.home)
        home.mkdir(exist_ok=True)
        home.chmod(0o755)
        for name in CACHES:
            (home / name).mkdir(0o700, exist_ok=True)
            os.lchown(home / name, self.uid, self.gid)

    def popen(self, argv: Sequence[str], *, enter: bool = False, **options: Any) -> subprocess.Popen[bytes]:
        # Popen enters `cwd` before it changes the user, and calls `preexec_fn` afterwards.
        cwd = options.pop("cwd") if enter else ""
        change = partial(os.chdir, cwd) if enter else None
        try:
            return subprocess.Popen(
                argv,
                user=self.uid,
                group=self.gid,
                extra_groups=self.groups,
                preexec_fn=change,  # noqa: PLW1509 - one system call, which needs no lock
                **options,
            )
        except subprocess.SubprocessError:
            raise OSError(errno.EPERM, f"the user {self.name} can't enter the directory {cwd!r}") from None

    def can_run(self, *argv: str) -> bool:
        """Return whether this program succeeds as the user."""
        quiet: dict[str, Any] = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.DEVNULL)
        try:
            process = self.popen(argv, cwd="/", env={}, start_new_session=True, **quiet)
        except OSError, ValueError:
            return False
        try:
            return process.wait(ANSWER_WITHIN) == 0
        except subprocess.TimeoutExpired:
            process.kill()
            return False

    def can_enter(self, directory: str) -> bool:
        # Modes are enough for most directories, and take no process. They don't show ACLs or the rules of NFS.
        return self.modes_allow(directory) or self.can_run("/bin/sh", "-c", 'cd -- "$1"', "sh", directory)

    def modes_allow(self, directory: str | Path) -> bool:
        """Return whether the modes of a directory and of all above it let the user enter it."""
        try:
            ends = {Path(directory), Path(directory).resolve()}
            return all(self._may_search(step.stat()) for end in ends for step in (end, *end.parents))
        except OSError, ValueError, RuntimeError:
            return False

    def give(self, directory: str | Path) -> None:
        # The directory itself comes last. Until then only root can enter it, so no task has changed it.
        with os.scandir(directory) as entries:
            for entry in entries:
                if entry.is_dir(follow_symlinks=False):
                    self.give(entry.path)
                else:
                    os.lchown(entry.path, self.uid, self.gid)
        os.lchown(directory, self.uid, self.gid)

    def readable(self, folder: Path, *modules: Path) -> Path:
        folders, files = [folder, *(module.parent for module in modules)], [*folder.glob("*.py"), *modules]
        if all(map(self.modes_allow, folders)) and all(file.stat().st_mode & stat.S_IROTH for file in files):
            return folder
        return self._copy(folder, self._work_dir / f"{folder.name}.{self.uid}", modules)

    @property
    def packages(self) -> Path:
        """The directory for PYTHONPATH that `add_package` fills."""
        return self._work_dir / f"packages.{self.uid}"

    def add_package(self, package: Path) -> None:
        """Copy a package into `packages`, unless it is there. Raises OSError."""
        self.packages.mkdir(0o755, exist_ok=True)
        self.packages.chmod(0o755)
        self._copy(package, self.packages / package.name)

    def _copy(self, folder: Path, copy: Path, modules: Sequence[Path] = ()) -> Path:
        with self._copying:
            # With the compiled files and their times, because the user can't write new ones.
            if not copy.exists():
                unfinished = shutil.copytree(folder, copy.with_name(f"{copy.name}.new"), dirs_exist_ok=True)
                for module in modules:
                    _copy_module(module, unfinished)
                for path in (unfinished, *unfinished.rglob("*")):
                    path.chmod(0o755 if path.is_dir() else 0o644)
                unfinished.rename(copy)
        return copy

    def _may_search(self, seen: os.stat_result) -> bool:
        if not stat.S_ISDIR(seen.st_mode):
            return False
        if seen.st_uid == self.uid:
            return bool(seen.st_mode & stat.S_IXUSR)
        return self.uid == 0 or bool(seen.st_mode & (stat.S_IXGRP if seen.st_gid in self.groups else stat.S_IXOTH))


def _copy_module(module: Path, folder: Path) -> None:
    """Copy a Python file and its compiled files into a folder."""
    shutil.copy2(module, folder)
    (cache := folder / "__pycache__").mkdir(exist_ok=True)
    for compiled in module.parent.glob(f"__pycache__/{module.stem}.*.pyc"):
        shutil.copy2(compiled, cache)
