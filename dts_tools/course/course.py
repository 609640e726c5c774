"""The course: its stages and steps in their order, with numbers like 1.6."""

import shlex
import sys
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from importlib import import_module
from importlib.resources import files
from pathlib import Path
from typing import Protocol

from common.domain.errors import DtsError
from common.process.catalogue import read_catalogue
from common.process.linux import is_linux, require_linux
from dts_tools.course.step import Step
from dts_tools.demo.engine.texts import Texts

STAGES = (1, 2, 3, 4, 5)
"""The numbers of all stages."""


class _Stage(Protocol):
    """The contents of each stage's package."""

    STEPS: Sequence[Step]
    SERVERS: Sequence[str]


class NoSuchStep(DtsError):
    """There is no step with this number. The text has the valid ones."""


@dataclass(frozen=True, slots=True)
class Lesson:
    """A step with its position in the course."""

    stage: int
    number: int
    step: Step

    def __str__(self) -> str:
        return f"{self.stage}.{self.number}"

    @property
    def servers(self) -> Sequence[str]:
        """The kinds of servers that its check needs at least."""
        return self.servers_for(())

    def servers_for(self, roles: Collection[str]) -> Sequence[str]:
        """Return the kinds of servers for a student with these programs. Step 5.1 starts a stage with its own."""
        if self.step.answer:
            return ("redis",)
        kinds = _package(self.stage).SERVERS
        registry = "service" in self.roles and "service" in {*roles, *self.step.roles}
        return (*kinds, "zookeeper") if registry and "zookeeper" not in kinds else kinds

    @property
    def roles(self) -> Collection[str]:
        """The roles that its check starts if the student has them. From step 4.5 on, an API needs its service."""
        return self.step.roles | {"service"} if "api" in self.step.roles else self.step.roles

    def solution(self) -> Mapping[str, Path]:
        """Return our programs for this step, by role."""
        return {
            role: path for role, path in sorted(solutions_of(self.stage, self.number).items()) if role in self.roles
        }

    @property
    def runs_here(self) -> bool:
        """Whether it can be checked and shown on this operating system."""
        return is_linux() or not self.step.needs_linux

    def check_platform(self) -> None:
        """Raise NeedsLinux unless it runs here."""
        if not self.runs_here:
            require_linux(f"Step {self}", f"Or go on with `dts learn {self.stage}.{self.number + 1}`.")

    def mistaken(self) -> Mapping[str, Path]:
        """Return our programs for the step before, by role. They have the problem that this step solves."""
        # A program with number 0 has the problem of the first step.
        found = solutions_of(self.stage, self.number - 1)
        return {role: path for role, path in found.items() if role in self.roles}

    def starters(self) -> Mapping[str, Path]:
        """Return its starters, by role. A step has one if it begins a new program or a new library."""
        found = Path(str(files(_name(self.stage)) / "starters")).glob(f"*_{self.number}.py")
        return {path.stem.rpartition("_")[0]: path for path in sorted(found)}

    def texts(self, language: str) -> Texts:
        """Return the texts of its stage and of the course."""
        return Texts(read_catalogue(language, "dts_tools.course", _name(self.stage)))


def lessons(stage: int = 0) -> Sequence[Lesson]:
    """Return all steps, or those of one stage."""
    return [
        Lesson(stage_number, number, step)
        for stage_number in STAGES
        if stage in (0, stage_number)
        for number, step in enumerate(_package(stage_number).STEPS, 1)
    ]


def lesson(number: str) -> Lesson:
    """Return the step with this number. Raises NoSuchStep."""
    found = next((lesson for lesson in lessons() if str(lesson) == number), None)
    if found is None:
        known = lessons()
        raise NoSuchStep(f"there is no step {number!r}; steps go from {known[0]} to {known[-1]}")
    return found


def solutions_of(stage: int, number: int) -> Mapping[str, Path]:
    """Return our programs for a step, by role. Some are unchanged since an earlier step."""
    newest: dict[str, tuple[int, int, Path]] = {}
    for earlier in range(1, stage + 1):
        for path in Path(str(files(_name(earlier)) / "solutions")).glob("*_*.py"):
            role, _, step = path.stem.rpartition("_")
            found = (earlier, int(step), path)
            if found[:2] <= (stage, number):
                newest[role] = max(newest.get(role, found), found)
    return {role: path for role, (_, _, path) in newest.items()}


def write_programs(programs: Mapping[str, str], folder: Path) -> Mapping[str, str]:
    """Write Python programs of ours into a folder. Returns the command for each role."""
    # The client of Redis loads opentelemetry if it is installed, which takes half of the time of a start.
    (folder / "opentelemetry.py").write_text("raise ImportError\n")
    for role, text in programs.items():
        (folder / f"{role}.py").write_text(text, encoding="utf-8")
    return {role: f"{shlex.quote(sys.executable)} {role}.py" for role in programs}


def _name(stage: int) -> str:
    return f"dts_tools.course.stage{stage}"


def _package(stage: int) -> _Stage:
    return import_module(_name(stage))
