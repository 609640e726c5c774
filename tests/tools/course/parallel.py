"""Checks several programs at once, each on servers of its own. They mostly wait, so it takes little longer than one."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import ExitStack
from dataclasses import dataclass
from io import StringIO
from pathlib import Path
from queue import Empty, SimpleQueue
from tempfile import TemporaryDirectory
from typing import Any, Protocol

import pytest
from _pytest.mark import ParameterSet
from rich.console import Console

from dts_tools.course.course import lesson, lessons, solutions_of, write_programs
from dts_tools.course.grading import StepResult, check
from dts_tools.course.listener import NullListener
from dts_tools.course.servers import Servers, private_servers
from dts_tools.course.student_programs import CheckFailed
from dts_tools.course.terminal.demonstration import DemonstrationPage
from dts_tools.demo.terminal.pace import NoPause

MAX_PARALLEL_CHECKS, MAX_PARALLEL_KAFKA_CHECKS = 3, 1
"""How many checks run at once. Each needs servers of its own, and a Kafka takes seconds of processor time to start."""
PLAYED = (pytest.mark.long, pytest.mark.timed(bursts=True), pytest.mark.timeout(900))
"""The marks of a test with a job. Steps have short sessions and limits, and the first test waits for all jobs."""


class Job(Protocol):
    """Something that needs servers for itself."""

    @property
    def number(self) -> str:
        """The step."""
        ...

    @property
    def server_kinds(self) -> Sequence[str]:
        """The kinds of servers that it needs."""
        ...

    def run(self, servers: Servers, folder: Path) -> object:
        """Return the result. `folder` is for files."""
        ...


class Ticks(NullListener):
    """Records the events for which a page would print a tick."""

    EVENTS = ("last", "message")
    """The values of a text that name an event: the command before a kill, and an invalid message."""

    def __init__(self, number: str) -> None:
        self._lesson = lesson(number)
        self._texts = self._lesson.texts("en")
        self._events: list[object] = []

    def held(self, claim: str, values: Mapping[str, object]) -> None:
        if self._texts.get(f"{self._lesson.step.name}.{claim}.right", **values):
            self._events += [values[name] for name in self.EVENTS if name in values]

    def assert_none_for(self, mistake: CheckFailed) -> None:
        """Assert that the event of a mistake has not got a tick before."""
        events = [mistake.values[name] for name in self.EVENTS if name in mistake.values]
        assert [event for event in events if event in self._events] == [], "move `right` to the event's last claim"


@dataclass(frozen=True, slots=True)
class Check:
    """Checks a step with our solution of another one, in which `old` may be replaced by `new`."""

    number: str
    solution: int
    old: str = ""
    new: str = ""
    seed: int = 7
    brief: bool = True

    @property
    def server_kinds(self) -> Sequence[str]:
        one = lesson(self.number)
        return one.servers_for(solutions_of(one.stage, self.solution))

    def programs(self) -> dict[str, str]:
        """Return the source of each role, with `old` replaced."""
        solutions = solutions_of(lesson(self.number).stage, self.solution)
        programs = {role: path.read_text() for role, path in solutions.items()}
        if not self.old:
            return programs
        assert any(self.old in program for program in programs.values()), f"step {self.number} has no {self.old!r}"
        return {role: program.replace(self.old, self.new) for role, program in programs.items()}

    def run(self, servers: Servers, folder: Path) -> StepResult:
        """Return the verdict."""
        one = lesson(self.number)
        # They load their libraries with less work, like the processes of dts.
        programs = {role: f"import dts_start.first; {program}" for role, program in self.programs().items()}
        commands = write_programs(programs, folder)
        ticks = Ticks(self.number)
        verdict = check(one, servers, commands, folder, seed=self.seed, audience=ticks, brief=self.brief)
        if verdict.wrong:
            ticks.assert_none_for(verdict.wrong)
        return verdict


@dataclass(frozen=True, slots=True)
class Demonstration:
    """Lets the damage of a step happen."""

    number: str

    @property
    def server_kinds(self) -> Sequence[str]:
        return lesson(self.number).servers

    def run(self, servers: Servers, _: Path) -> bool:
        """Return whether the damage was explained afterwards."""
        output, one = StringIO(), lesson(self.number)
        DemonstrationPage(Console(file=output, width=100), one, "en", NoPause()).play(servers, seed=7)
        assert "$ #" not in output.getvalue(), "a comment is printed like a command"
        explanation = dict(one.texts("en").items())[f"{one.step.name}.show.end"].partition("{")[0]
        return " ".join(explanation.split()) in " ".join(output.getvalue().split())


Mistake = tuple[str, str, int, str, str, str]
"""A wrong program: its name, the step, the solution that is changed, the text that is replaced, the new one, and the
claim that it fails."""


def played(jobs: Iterable[Job]) -> list[ParameterSet]:
    """Return the parameter `job` for tests."""
    return [pytest.param(job, id=job.number, marks=PLAYED) for job in jobs]


def solved(stage: int) -> list[ParameterSet]:
    """Return the checks of our solutions of a stage."""
    return played(Check(str(one), one.number) for one in lessons(stage) if one.step.roles)


def shown(stage: int) -> list[ParameterSet]:
    """Return the demonstrations of a stage."""
    return played(Demonstration(str(one)) for one in lessons(stage))


def wrong(mistakes: Sequence[Mistake]) -> list[ParameterSet]:
    """Return the parameters `job` and `claim` for tests of wrong programs."""
    return [
        pytest.param(Check(step, solution, old, new), claim, id=name, marks=PLAYED)
        for name, step, solution, old, new, claim in mistakes
    ]


def chosen_parameters(request: pytest.FixtureRequest, name: str) -> list[Any]:
    """Return the values of a parameter in those tests of a fixture's module that this run has chosen."""
    tests = [item for item in request.session.items if item.path == request.node.path and hasattr(item, "callspec")]
    return [test.callspec.params[name] for test in tests if name in test.callspec.params]


def assert_verdict(verdict: StepResult, claim: str | None = None) -> None:
    """Assert that a program has failed at this claim, or has passed."""
    assert (verdict.wrong and verdict.wrong.claim) == claim, (verdict.wrong, verdict.done[-5:], verdict.said)


def run_in_parallel(jobs: Collection[Job]) -> Mapping[Job, Future[object]]:
    """Run these jobs of one stage in their order, and return when all have ended."""
    kinds = max((job.server_kinds for job in jobs), key=len)
    free: SimpleQueue[Servers] = SimpleQueue()
    with ExitStack() as running:

        def run(job: Job) -> object:
            try:
                servers = free.get_nowait()
            except Empty:
                servers = running.enter_context(private_servers(kinds))
            try:
                with TemporaryDirectory() as folder:
                    return job.run(servers, Path(folder))
            finally:
                free.put(servers)

        pool = ThreadPoolExecutor(MAX_PARALLEL_KAFKA_CHECKS if "kafka" in kinds else MAX_PARALLEL_CHECKS)
        try:
            results = {job: pool.submit(run, job) for job in dict.fromkeys(jobs)}
            wait(results.values())
            return results
        finally:
            pool.shutdown(cancel_futures=True)
