"""The process that does one StageRun, on servers of its own. It prints a StageResult as JSON.

    python -m dts_tools.course.class_report.worker WORK PROGRAMS STAGE SKIPPED LANGUAGE LIBRARIES SOCKET

It stops when its stdin is closed, so also if `dts learn report` is killed.
"""

import json
import os
import shutil
import signal
import stat
import sys
import tempfile
import threading
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path

from common.domain.errors import DtsError
from dts_tools.course import java_build
from dts_tools.course.class_report.maven_mirror import MirrorAddress, maven_options
from dts_tools.course.class_report.stage_run import StageResult
from dts_tools.course.course import Lesson, lessons
from dts_tools.course.folder import BadFolder, StudentFolder
from dts_tools.course.grading import check, headline
from dts_tools.course.java_texts import texts_for
from dts_tools.course.own_work import require_own_work
from dts_tools.course.program_files import COPIES, is_library, is_maven_output
from dts_tools.course.servers import private_servers

SEED = 1
"""All students get the same random values."""
LONGEST_CAUSE = 1000
"""How many characters of the errors of a build are reported."""
_CANT_START = ("missing", "ended", "windows", "space", "flood")
"""The mistakes of programs that can't work, however idle the machine is."""


def check_stage(
    work: Path, programs: Path, steps: Sequence[Lesson], language: str, mirror: MirrorAddress
) -> StageResult:
    """Build a copy of the programs, and check steps up to the first mistake, or the first without a program."""
    with tempfile.TemporaryDirectory(prefix="dts-report-", ignore_cleanup_errors=True) as temporary:
        copy = Path(temporary, "programs")
        try:
            require_own_work(StudentFolder(programs))
            folder = _runnable(work, programs, copy)
            _build(folder, mirror, Path(temporary))
        except BadFolder as error:
            # The paths are those that the student knows.
            shown = programs.relative_to(work.parent)
            cause = str(error.translated(language)).replace(f"{copy}/", "").replace(str(copy), str(shown))
            if isinstance(error, java_build.NoMaven):
                return StageResult(error=cause)
            return StageResult(mistake=cause[:LONGEST_CAUSE], refused=True)
        return _check_steps(folder, steps, language)


def _build(folder: Path, mirror: MirrorAddress, private: Path) -> None:
    for output in java_build.outputs(StudentFolder(folder)):
        if not java_build.is_current(output):
            with maven_options(mirror, private) as options:
                java_build.build(output, options)


def _check_steps(folder: Path, steps: Sequence[Lesson], language: str) -> StageResult:
    commands = StudentFolder(folder).commands()
    passed: list[str] = []
    with private_servers(steps[0].servers_for(commands)) as servers:
        for lesson in steps:
            if not lesson.step.roles <= commands.keys():
                break
            verdict = check(lesson, servers, commands, folder, SEED)
            if wrong := verdict.wrong:
                # On a busy machine, a program may crash because ZooKeeper answers too late.
                certain = wrong.claim in _CANT_START or (wrong.claim == "crashed" and not servers.zookeeper)
                texts = texts_for(StudentFolder(folder), lesson, language)
                return StageResult(passed, f"{lesson}: {headline(verdict, texts)}", certain)
            passed.append(str(lesson))
    return StageResult(passed)


def _runnable(work: Path, programs: Path, target: Path) -> Path:
    """Return a copy in which compilers can write, with the executable bits that unzipping may have lost."""
    libraries = [path for path in work.iterdir() if is_library(path)]
    student = StudentFolder(programs)
    needs_neighbours = any("../" in command for command in student.commands().values())
    if programs == work and os.access(work, os.W_OK) and needs_neighbours and not java_build.outputs(student):
        return work
    left_out = {COPIES, ".git", *(path.name for path in libraries)}

    def ignored(parent: str, names: Sequence[str]) -> Sequence[str]:
        is_top = Path(parent) == programs
        return [name for name in names if (is_top and name in left_out) or is_maven_output(Path(parent, name))]

    # Sockets and unreadable files are left out; a program that needs one says so.
    with suppress(shutil.Error):
        shutil.copytree(programs, target, symlinks=True, ignore=ignored)
    for path in (target, *target.rglob("*")):
        if not path.is_symlink():
            path.chmod(path.stat().st_mode | stat.S_IRWXU)
    for library in libraries:
        (target / library.name).symlink_to(library)
    return target


def _stop_with_stdin() -> None:
    os.read(sys.stdin.fileno(), 1)
    signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGINT)


def main(work: str, programs: str, stage: str, skipped: str, language: str, *mirror: str) -> None:
    """Check a stage, and print the result."""
    signal.signal(signal.SIGINT, signal.default_int_handler)
    threading.Thread(target=_stop_with_stdin, daemon=True).start()
    steps = [lesson for lesson in lessons(int(stage)) if not lesson.step.answer]
    address = MirrorAddress(*map(Path, mirror))
    try:
        result = check_stage(Path(work), Path(programs), steps[int(skipped) :], language, address)
    except (DtsError, OSError) as error:
        result = StageResult(certain=False, error=str(error))
    sys.stdout.write(json.dumps(asdict(result)))


if __name__ == "__main__":
    main(*sys.argv[1:])
