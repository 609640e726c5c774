"""Checks one student's folder in a sandbox. Internal.

The whole check runs inside, with its own servers. A sandbox for each program would change the verdicts: it ends the
commands of a killed agent, which is the student's task in step 1.7.
"""

import json
import os
import subprocess
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Protocol

from common.executors.spawn import NoSandbox
from common.process.linux import is_linux
from common.process.plugins import Hook
from common.process.settings import Settings
from dts_tools.course.course import STAGES
from dts_tools.course.student_result import StudentResult
from dts_tools.lab.servers.java.jars import default_folder

STAGE_WITHIN = 1800
"""The time limit for each stage, in seconds. A program can freeze the check that runs beside it."""
_IN_A_COPY = (
    'export HOME=/tmp/.home; mkdir "$HOME" && cp -RP --preserve=timestamps "$0" "$HOME/work" && cd "$HOME/work" '
    '&& chmod -R u+w . && "$@"; exit $?'
)
"""Compilers write beside the source. The shell stays, because pid 1 has to reap orphans."""
_DTS = (sys.executable, "-P", "-c", "import dts_start; dts_start.command()")


class Sandbox(Protocol):
    """Shows the system and Python, read-only, and an empty /tmp. It has no network."""

    def prefix(self, readable: Sequence[str], hidden: Sequence[str]) -> Sequence[str]:
        """Return the words that start the command after them as pid 1 of a new sandbox."""
        ...


_SANDBOX: Hook[Callable[[Settings], Sandbox]] = Hook("stage5_ops.agents.sandbox.tools:ToolSandbox")


class SandboxedChecks:
    """Checks the folders of a class; none sees another. Raises NoSandbox."""

    def __init__(self, folders: Sequence[Path]) -> None:
        if not is_linux():
            raise NoSandbox("a sandbox needs Linux")
        settings = Settings.load()
        self._sandbox = _SANDBOX.target(settings)
        self._jars = str(Path(settings.jars or default_folder()).absolute())
        self._folders = [os.path.realpath(folder) for folder in folders]

    def check(self, folder: Path, stages: Sequence[int], language: str) -> StudentResult:
        """Do what `check_folders` does, with a copy of one folder. A check that breaks off sets `error`."""
        source, limit = str(folder.resolve()), STAGE_WITHIN * len(stages or STAGES)
        sandbox = self._sandbox.prefix([source, self._jars], self._folders)
        options = ["--no-sandbox", "--json", f"--lang={language}", *(f"--stage={stage}" for stage in stages)]
        try:
            ended = subprocess.run(
                [*sandbox, "/bin/sh", "-c", _IN_A_COPY, source, *_DTS, "learn", "report", *options],
                env={"PATH": os.environ.get("PATH", os.defpath), "LANG": "C.UTF-8", "DTS_JARS": self._jars},
                cwd="/",
                stdin=subprocess.DEVNULL,
                capture_output=True,
                timeout=limit,
                check=False,
            )
        except subprocess.TimeoutExpired:
            return StudentResult(folder, error=f"no result in {limit // 60} minutes")
        try:
            (found,) = json.loads(ended.stdout)["students"]
            passed, recorded = ([str(step) for step in found[name]] for name in ("passed", "recorded"))
            return StudentResult(folder, passed, str(found["mistake"] or ""), recorded=recorded)
        except (ValueError, TypeError, KeyError):
            printed = " ".join(ended.stderr.decode(errors="replace").split())
            return StudentResult(folder, error=f"exit code {ended.returncode}: {printed[-400:]}")
