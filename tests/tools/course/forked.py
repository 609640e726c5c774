"""Starts the programs of a check as forks of a process that has loaded their libraries. See tests/support/forks.py."""

import runpy
import shlex
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.support.forks import Fork, Program

_PYTHON = Program(
    "python",
    "tests.tools.course.forked:run",
    "tests.tools.course.forked",
    "http.server",
    "kafka",
    "kazoo.client",
    "redis",
)


def spawn(argv: Sequence[str], env: Mapping[str, str], cwd: Path, log: Path) -> Fork:
    """Do what dts_tools.lab.processes.spawn does, for `sh -c "python FILE"`."""
    file = argv[-1].removeprefix(f"{shlex.quote(sys.executable)} ")
    with log.open("ab") as output:
        return _PYTHON.start([file], env, cwd, output.fileno(), output.fileno(), own_session=True)


def run() -> None:
    """Run the file in the new process."""
    del sys.argv[0]
    runpy.run_path(sys.argv[0], run_name="__main__")
