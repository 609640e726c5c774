"""The process that does one StageRun, on servers of its own. It prints a StageResult as JSON.

    python -m dts_tools.course.class_report.worker WORK PROGRAMS STAGE SKIPPED LANGUAGE

It stops when its stdin is closed, so also if `dts learn report` is killed.
"""

import json
import os
import shutil
import signal
import stat
import sys
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path

from common.domain.errors import DtsError
from dts_tools.course.class_report.stage_run import StageResult
from dts_tools.course.course import Lesson, lessons
from dts_tools.course.folder import StudentFolder
from dts_tools.course.grading import check, headline
from dts_tools.course.program_files import COPIES, is_library
from dts_tools.course.servers import private_servers

SEED = 1
"""All students get the same random values."""
_CANT_START = ("missing", "ended", "windows", "space", "flood")
"""The mistakes of programs that can't work, however idle the machine is."""


def check_stage(work: Path, programs: Path, steps: Sequence[Lesson], language: str) -> StageResult:
    """Check steps of one stage up to the first mistake, or the first without a program."""
    commands = StudentFolder(programs).commands()
    passed: list[str] = []
    with private_servers(steps[0].servers_for(commands)) as servers:
        folder = _runnable(work, programs, commands, servers.notes / "programs")
        for lesson in steps:
            if not lesson.step.roles <= commands.keys():
                break
            verdict = check(lesson, servers, commands, folder, SEED)
            if wrong := verdict.wrong:
                # On a busy machine, a program may crash because ZooKeeper answers too late.
                certain = wrong.claim in _CANT_START or (wrong.claim == "crashed" and not servers.zookeeper)
                return StageResult(passed, f"{lesson}: {headline(verdict, lesson.texts(language))}", certain)
            passed.append(str(lesson))
    return StageResult(passed)


def _runnable(work: Path, programs: Path, commands: Mapping[str, str], target: Path) -> Path:
    """Return a copy in which compilers can write, with the executable bits that unzipping may have lost."""
    libraries = [path for path in work.iterdir() if is_library(path)]
    if programs == work and os.access(work, os.W_OK) and any("../" in command for command in commands.values()):
        return work
    left_out = {COPIES, ".git", *(path.name for path in libraries)}
    # Sockets and unreadable files are left out; a program that needs one says so.
    with suppress(shutil.Error):
        shutil.copytree(
            programs, target, symlinks=True, ignore=lambda parent, _: left_out if Path(parent) == programs else ()
        )
    for path in (target, *target.rglob("*")):
        if not path.is_symlink():
            path.chmod(path.stat().st_mode | stat.S_IRWXU)
    for library in libraries:
        (target / library.name).symlink_to(library)
    return target


def _stop_with_stdin() -> None:
    os.read(sys.stdin.fileno(), 1)
    signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGINT)


def main(work: str, programs: str, stage: str, skipped: str, language: str) -> None:
    """Check a stage, and print the result."""
    signal.signal(signal.SIGINT, signal.default_int_handler)
    threading.Thread(target=_stop_with_stdin, daemon=True).start()
    steps = [lesson for lesson in lessons(int(stage)) if not lesson.step.answer]
    try:
        result = check_stage(Path(work), Path(programs), steps[int(skipped) :], language)
    except (DtsError, OSError) as error:
        result = StageResult(certain=False, error=str(error))
    sys.stdout.write(json.dumps(asdict(result)))


if __name__ == "__main__":
    main(*sys.argv[1:])
