"""A project of a few files whose tests run with our plug-ins."""

import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from tests.runner.plan import ROOT
from tests.runner.reach.record import Reach
from tests.runner.times import Record

PLUGINS = ("quick", "timed", "parts", "order", "measuring", "reach.recording")
SETTINGS = f"""
[pytest]
addopts = -q -pxdist.plugin -ptests.support.needs {" ".join(f"-ptests.runner.{name}" for name in PLUGINS)}
markers =
    timed
    needs
    long
"""


class SmallProject:
    """It has its own copy of tests/runner/, with empty records."""

    def __init__(self, folder: Path, files: Mapping[str, str]) -> None:
        self.folder = folder
        runner = folder / "tests/runner"
        shutil.copytree(ROOT / "tests/runner", runner, ignore=shutil.ignore_patterns("__pycache__"))
        Record([]).write(runner / "times.txt")
        Reach([], {}).write(runner / "reach/functions.txt.xz")
        (folder / ".venv").symlink_to(sys.prefix)
        self.write({"pytest.ini": SETTINGS, ".gitignore": ".venv\nbuild/\n__pycache__/\n", **files})
        self._environ = {
            "PATH": os.environ["PATH"],
            "PYTHONPATH": f"{folder}:{ROOT}",
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        }

    def write(self, files: Mapping[str, str]) -> None:
        for name, text in files.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_text(text)

    def replace(self, name: str, old: str, new: str) -> None:
        text = (self.folder / name).read_text()
        assert old in text
        self.write({name: text.replace(old, new)})

    def commit(self) -> None:
        self.run("git", "init", "--quiet")
        self.run("git", "add", "--all")
        done = self.run("git", "-c", "user.name=test", "-c", "user.email=test@example.org", "commit", "-m", "Change")
        assert done.returncode == 0, done.stdout + done.stderr

    def run(self, *command: str | Path) -> subprocess.CompletedProcess[str]:
        return subprocess.run(command, cwd=self.folder, env=self._environ, capture_output=True, text=True, check=False)

    def python(self, module: str, *words: str) -> subprocess.CompletedProcess[str]:
        return self.run(sys.executable, "-m", module, *words)

    @contextmanager
    def started(self, *options: str) -> Iterator[Path]:
        """Run pytest during the block, and yield the file with its output."""
        output = self.folder / "output"
        command = [sys.executable, "-m", "pytest", *options]
        with (
            output.open("w") as file,
            subprocess.Popen(command, cwd=self.folder, env=self._environ, stdout=file, process_group=0) as process,
        ):
            try:
                yield output
            finally:
                os.killpg(process.pid, signal.SIGKILL)
