"""Our solutions in Java pass all steps of stages 1 to 4."""

from collections.abc import Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from dts_tools.course import java, java_build
from dts_tools.course.course import lesson, lessons
from dts_tools.course.folder import StudentFolder
from dts_tools.course.grading import StepResult, check
from dts_tools.course.servers import Servers
from tests.support.needs import require
from tests.tools.course.parallel import PLAYED, assert_verdict, chosen_parameters, run_in_parallel

pytestmark = [*PLAYED, pytest.mark.needs("java", "javac", "mvn")]

PROJECT_OF_STAGE = {1: 1, 2: 2, 3: 4, 4: 4}
"""Stage 4 changes no program of stage 3, so one build serves both."""


@dataclass(frozen=True, slots=True)
class JavaCheck:
    """Checks a step with the built project of its stage."""

    number: str
    project: Path

    @property
    def server_kinds(self) -> Sequence[str]:
        return lesson(self.number).servers_for(StudentFolder(self.project).commands())

    def run(self, servers: Servers, _: Path) -> StepResult:
        commands = StudentFolder(self.project).commands()
        return check(lesson(self.number), servers, commands, self.project, seed=7, brief=True)


@pytest.fixture(scope="module")
def verdicts(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Mapping[str, Future[Any]]:
    """The results of the steps that the chosen tests name. All of them are checked before the first test."""
    require("java", "javac", "mvn")

    @cache
    def built(stage: int) -> Path:
        project = tmp_path_factory.mktemp(f"java-{stage}")
        java.write_solution(stage, project)
        java_build.build(project / java.JAR)
        return project

    numbers = chosen_parameters(request, "number")
    found = {}
    for stage, project in PROJECT_OF_STAGE.items():
        if checks := [JavaCheck(number, built(project)) for number in numbers if lesson(number).stage == stage]:
            found |= {check.number: result for check, result in run_in_parallel(checks).items()}
    return found


@pytest.mark.parametrize("number", [str(step) for stage in PROJECT_OF_STAGE for step in lessons(stage)])
def test_the_solution_in_java_passes(verdicts: Mapping[str, Future[Any]], number: str) -> None:
    assert_verdict(verdicts[number].result())
