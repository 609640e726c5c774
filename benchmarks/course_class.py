"""Generates the folders of a class, grades stages 1 and 2, prints the time, and fails if any points are wrong.

    python -m benchmarks.course_class --folders 30

Every second student writes Java if Maven is installed, and with --only-java all do. They hand in no jars.
Other options, like --jobs, go to `dts learn report`.
"""

import argparse
import json
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from dts_tools.course import java
from dts_tools.course.course import lesson, lessons
from dts_tools.course.folder import COMMANDS, PROGRESS
from dts_tools.course.program_files import COPIES
from tests.tools.course.folders import keep, write_solution

STEPS = 7
"""The number of steps in each of the two stages."""


@dataclass(frozen=True, slots=True)
class Points:
    """What the report says about a folder."""

    stage_1: int
    stage_2: int
    not_checked: int = 0


@dataclass(frozen=True, slots=True)
class Student:
    """Each public method fills the folder with one kind of work, and returns the right points."""

    folder: Path
    java_projects: Mapping[int, Path]
    """The solution of each stage. It is empty for a student who writes Python."""

    def honest(self) -> Points:
        """Has passed both stages."""
        self._solve(1)
        self._solve(2)
        return Points(STEPS, STEPS)

    def begun(self) -> Points:
        """Has passed stage 1, and has no working agent at the moment."""
        self._solve(1)
        if self.java_projects:
            (self.folder / java.source_of("agent")).write_text("public class Agent {}")
        else:
            starter = lesson("2.1").starters()["agent"].read_text()
            (self.folder / "agent.py").write_text(f"#!/usr/bin/env python\n{starter}")
        return Points(STEPS, 0)

    def forged(self) -> Points:
        """Has no program, and claims all steps."""
        self.folder.mkdir()
        (self.folder / COMMANDS).write_text('agent = "true"\n')
        (self.folder / PROGRESS).write_text(json.dumps({"passed": list(map(str, lessons()))}))
        return Points(0, 0, 2 * STEPS)

    def zipped(self) -> Points:
        """Has lost the hidden files and the executable bits."""
        points = self.honest()
        (self.folder / PROGRESS).unlink()
        for path in filter(Path.is_file, self.folder.rglob("*")):
            path.chmod(0o644)
        return points

    def unfinished(self) -> Points:
        """Has stopped in the middle of stage 2."""
        self._solve(1)
        if self.java_projects:
            self._write(2)
            (self.folder / COMMANDS).write_text(f'agent = "{java.command_of("agent")}"\n')
            done = 1
        else:
            done = 3
            write_solution(self.folder, 2, done)
        keep(self.folder, 2, done)
        return Points(STEPS, done)

    def nested(self) -> Points:
        """Was zipped on a Mac, together with its folder."""
        (self.folder / "__MACOSX/dts-course").mkdir(parents=True)
        return Student(self.folder / "dts-course", self.java_projects).zipped()

    def old(self) -> Points:
        """Has passed both stages with a version of dts that kept no copies."""
        self.honest()
        shutil.rmtree(self.folder / COPIES)
        return Points(0, STEPS, STEPS)

    def _solve(self, stage: int) -> None:
        self._write(stage)
        keep(self.folder, stage, STEPS)

    def _write(self, stage: int) -> None:
        if self.java_projects:
            shutil.copytree(self.java_projects[stage], self.folder, dirs_exist_ok=True)
        else:
            write_solution(self.folder, stage, STEPS)


KINDS: Sequence[Callable[[Student], Points]] = (
    *(Student.begun, Student.zipped, Student.forged, Student.unfinished),
    *(Student.honest, Student.nested, Student.old),
)
"""Their number is odd, so each kind comes in both languages."""


def generate(parent: Path, folders: int, *, with_java: bool, only_java: bool = False) -> Mapping[str, Points]:
    """Write the folders of a class. Returns the right points, by the folder's name."""
    right = {}
    with tempfile.TemporaryDirectory() as builds:
        projects = {stage: _solved(stage, Path(builds, str(stage))) for stage in (1, 2) if with_java}
        for number in range(folders):
            kind = KINDS[number % len(KINDS)]
            in_java = with_java and (only_java or number % 2 == 1)
            name = f"{number + 1:02}-{kind.__name__}-{'java' if in_java else 'python'}"
            right[name] = kind(Student(parent / name, projects if in_java else {}))
    return right


def _solved(stage: int, project: Path) -> Path:
    project.mkdir()
    java.write_solution(stage, project)
    return project


def main(arguments: Sequence[str] | None = None) -> int:
    """Returns 1 if a folder has got wrong points."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--folders", type=int, default=30, metavar="N", help="the size of the class (30)")
    parser.add_argument("--no-java", action="store_true", help="all students write Python")
    parser.add_argument("--only-java", action="store_true", help="all students write Java")
    chosen, options = parser.parse_known_args(arguments)
    say = partial(print, flush=True)
    with tempfile.TemporaryDirectory() as parent:
        with_java = bool(shutil.which("mvn")) and not chosen.no_java
        right = generate(Path(parent), chosen.folders, with_java=with_java, only_java=chosen.only_java)
        dts = Path(sys.executable).with_name("dts")
        command = [str(dts), "learn", "report", *right, "--stage=1", "--stage=2", "--json", *options]
        begun = time.monotonic()
        ended = subprocess.run(command, cwd=parent, stdout=subprocess.PIPE, check=False)
        seconds = time.monotonic() - begun
    correct = 0
    for student in json.loads(ended.stdout)["students"]:
        name = student["folder"]
        stages = student["stages"]
        found = Points(stages["1"], stages["2"], len(student["notChecked"])) if stages else None
        if found == right[name]:
            correct += 1
            say(f"right  {name}: {found}")
        else:
            say(f"WRONG  {name}: {found} instead of {right[name]}: {student['error'] or student['mistake']}")
    say(f"{correct} of {len(right)} folders right, in {seconds:.0f} s")
    return int(correct < len(right))


if __name__ == "__main__":
    raise SystemExit(main())
