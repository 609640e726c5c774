"""Keeps a copy of programs that have passed, like passed/stage-1, because the next stage rewrites them."""

import filecmp
import os
import shutil
import tempfile
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from itertools import count
from pathlib import Path

from dts_tools.course.course import STAGES, lessons
from dts_tools.course.folder import BadFolder, StudentFolder
from dts_tools.course.program_files import COPIES, GIT_IGNORE, STEPS, copy_file, program_files

MOST_MEGABYTES = 200
MOST_FILES = 5000
_FILES_FOR_PYTEST = {
    "conftest.py": '# Keeps pytest from collecting the tests in these copies.\ncollect_ignore_glob = ["stage-*"]\n',
    "__init__.py": "# Keeps the conftest.py here from replacing your own in `import conftest`.\n",
}


@dataclass(frozen=True, slots=True)
class KeptCopy:
    """A copy of a stage's programs, and the steps that it passed when it was made."""

    path: Path
    steps: frozenset[str]


def copies_of(folder: Path, stage: int) -> Sequence[KeptCopy]:
    """Return the copies of a stage, those with the most steps first."""
    parent = folder / COPIES
    try:
        paths = [] if parent.is_symlink() else [parent / f"stage-{stage}", *sorted(parent.glob(f"stage-{stage}-*"))]
        found = [KeptCopy(path, _steps_of(path)) for path in paths if path.is_dir() and not path.is_symlink()]
    except OSError:
        return []
    return sorted(found, key=lambda copy: -len(copy.steps))


def hide_copies_from_pytest(folder: Path) -> None:
    """Keep pytest out of the copies, because it refuses two test files of one name. Does nothing without a copy."""
    if not any(copies_of(folder, stage) for stage in STAGES):
        return
    for name, text in _FILES_FOR_PYTEST.items():
        # A file that exists stays as it is, and a folder that can't be written can still be checked.
        with suppress(OSError), (folder / COPIES / name).open("x") as file:
            file.write(text)


def stage_without_copy(folder: StudentFolder) -> int | None:
    """Return the last stage in which a program has passed, if it has no copy. Releases before 0.24.0 kept none."""
    passed = folder.passed()
    stages = [lesson.stage for lesson in lessons() if lesson.step.roles and str(lesson) in passed]
    return stages[-1] if stages and not copies_of(folder.path, stages[-1]) else None


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The programs of a folder as they were when a check began. `problem` says why there is no snapshot."""

    folder: Path
    path: Path
    files: Sequence[Path] = ()
    problem: BadFolder | None = None

    def keep(self, stage: int, steps: Collection[str]) -> Path | None:
        """Keep the programs as a copy that passes these steps, and return its path. Raises BadFolder.

        It replaces only copies whose steps are all among these. Returns None if a better copy exists.
        """
        passed = frozenset(steps)
        copies = copies_of(self.folder, stage)
        if any(copy.steps > passed for copy in copies):
            return None
        if self.problem:
            raise self.problem
        # A copy without a list of steps was made by hand or without a check, and may pass more.
        replaced = [copy.path for copy in copies if copy.steps and copy.steps <= passed]
        if self._was_edited():
            # The check may have run either version, so the older copies stay.
            if any(copy.steps == passed for copy in copies):
                return None
            replaced = []
        try:
            return self._write(stage, passed, replaced)
        except OSError as error:
            raise BadFolder("unwritable", file=self.folder / COPIES, error=error.strerror or error) from error

    def _was_edited(self) -> bool:
        same, _, _ = filecmp.cmpfiles(self.path, self.folder, list(map(str, self.files)))
        return len(same) < len(self.files)

    def _write(self, stage: int, steps: Collection[str], replaced: Sequence[Path]) -> Path:
        """The new copy is complete before an old one goes, so a crash at any line leaves a whole copy."""
        parent = self.folder / COPIES
        parent.mkdir(exist_ok=True)
        # A Rust project ignores target/, so a hand-in by git would lose the program.
        (parent / GIT_IGNORE).write_text("!target/\n")
        with tempfile.TemporaryDirectory(prefix=".", dir=parent, ignore_cleanup_errors=True) as hidden:
            new = Path(hidden, "new")
            shutil.copytree(self.path, new)
            (new / STEPS).write_text("".join(f"{step}\n" for step in sorted(steps)))
            new = new.rename(_free_name(parent, stage))
            for old in replaced:
                old.rename(Path(hidden, old.name))
        hide_copies_from_pytest(self.folder)
        first = parent / f"stage-{stage}"
        return new if first.exists() else new.rename(first)


@contextmanager
def snapshot_of(folder: StudentFolder) -> Iterator[Snapshot]:
    """Hold a snapshot during the block. A student may already edit for the next step while a check runs."""
    with tempfile.TemporaryDirectory(prefix="dts-programs-") as temporary:
        path = Path(temporary, "programs")
        try:
            files = _limited_files(folder)
            for file in files:
                copy_file(folder.path / file, path / file)
            snapshot = Snapshot(folder.path, path, files)
        except BadFolder as error:
            snapshot = Snapshot(folder.path, path, problem=error)
        except OSError as error:
            problem = BadFolder("unreadable", file=error.filename, error=error.strerror)
            snapshot = Snapshot(folder.path, path, problem=problem)
        yield snapshot


def _limited_files(folder: StudentFolder) -> Sequence[Path]:
    sizes: dict[Path, int] = {}
    total = 0
    for file in program_files(folder.path, folder.commands()):
        sizes[file] = (folder.path / file).stat().st_size
        total += sizes[file]
        if total > MOST_MEGABYTES * 1_000_000 or len(sizes) > MOST_FILES:
            largest = max(sizes, key=sizes.__getitem__)
            raise BadFolder("large", megabytes=MOST_MEGABYTES, files=MOST_FILES, file=largest)
    return list(sizes)


def _free_name(parent: Path, stage: int) -> Path:
    names = (f"stage-{stage}-{number}" if number > 1 else f"stage-{stage}" for number in count(1))
    return next(parent / name for name in names if not os.path.lexists(parent / name))


def _steps_of(copy: Path) -> frozenset[str]:
    try:
        return frozenset((copy / STEPS).read_text().split() if (copy / STEPS).is_file() else ())
    except OSError, ValueError:
        return frozenset()
