"""Our solutions in Java pass all steps of stages 1 and 2."""

from collections.abc import Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from dts_tools.course import java, java_build
from dts_tools.course.course import lesson, lessons
from dts_tools.course.folder import StudentFolder
from dts_tools.course.grading import StepResult, check
from dts_tools.course.servers import Servers
from tests.support.needs import require
from tests.tools.course.parallel import PLAYED, assert_verdict, run_in_parallel

pytestmark = [*PLAYED, pytest.mark.needs("java", "javac", "mvn")]

STEPS = [str(step) for stage in (1, 2) for step in lessons(stage)]


@dataclass(frozen=True, slots=True)
class JavaCheck:
    """Checks a step with the built project of its stage."""

    number: str
    project: Path

    @property
    def server_kinds(self) -> Sequence[str]:
        return lesson(self.number).servers

    def run(self, servers: Servers, _: Path) -> StepResult:
        commands = StudentFolder(self.project).commands()
        return check(lesson(self.number), servers, commands, self.project, seed=7, brief=True)


@pytest.fixture(scope="module")
def verdicts(tmp_path_factory: pytest.TempPathFactory) -> Mapping[str, Future[Any]]:
    require("java", "javac", "mvn")
    found = {}
    for stage in (1, 2):
        project = tmp_path_factory.mktemp(f"java-{stage}")
        java.write_solution(stage, project)
        java_build.build(project / java.JAR)
        results = run_in_parallel([JavaCheck(str(step), project) for step in lessons(stage)])
        found |= {job.number: result for job, result in results.items()}
    return found


@pytest.mark.parametrize("number", STEPS)
def test_the_solution_in_java_passes(verdicts: Mapping[str, Future[Any]], number: str) -> None:
    assert_verdict(verdicts[number].result())
