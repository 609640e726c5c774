"""Removes a guard from a temporary copy of the code, so the code of dts needs no switch for it."""

import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from dts_simulation.guards.catalogue import Edit, Guard
from dts_simulation.worker_pool import environment
from dts_tools.cli.errors import CommandError

ROOT = Path(__file__).parents[2]


@dataclass(frozen=True, slots=True)
class ChangedLine:
    """A line of a file, before and after an edit."""

    file: str
    line: int
    before: str
    after: str


def locate(edit: Edit) -> ChangedLine:
    """Return the line that an edit changes. Raises CommandError unless there is exactly one."""
    found = [
        ChangedLine(str(path.relative_to(ROOT)), number, line.strip(), line.replace(edit.old, edit.new).strip())
        for path in (ROOT / edit.path, *(ROOT / edit.path).rglob("*"))
        if path.suffix in (".py", ".lua") and path.is_file()
        for number, line in enumerate(path.read_text("utf-8").splitlines(), 1)
        if edit.old in line
    ]
    if len(found) != 1:
        raise CommandError(
            f"can't remove the guard: {len(found)} lines in {edit.path} contain `{edit.old}`, instead of one. "
            "If you have changed that code, update dts_simulation/guards/catalogue.py"
        )
    return found[0]


@contextmanager
def environment_without(guard: Guard) -> Iterator[dict[str, str]]:
    """Yield the environment for a worker process that imports dts without this guard."""
    with tempfile.TemporaryDirectory(prefix="dts-guard-") as folder:
        # dts_start accepts only the package `common` that is next to it.
        for package in {"dts_start", "common", *(edit.path.partition("/")[0] for edit in guard.edits)}:
            # With the compiled files, which saves time. Python compiles the changed ones again. It writes them under
            # a temporary name, which may disappear during the copy.
            shutil.copytree(ROOT / package, Path(folder, package), ignore=shutil.ignore_patterns("*.pyc.*"))
        # `common` links the Lua modules of the `stage5_ops` that is next to it.
        if not Path(folder, "stage5_ops").exists():
            Path(folder, "stage5_ops").symlink_to(ROOT / "stage5_ops")
        for edit in guard.edits:
            path = Path(folder, locate(edit).file)
            path.chmod(0o600)
            path.write_text(path.read_text("utf-8").replace(edit.old, edit.new), "utf-8")
        yield environment() | {"PYTHONPATH": os.pathsep.join(filter(None, (folder, os.environ.get("PYTHONPATH"))))}
