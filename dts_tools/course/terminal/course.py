"""CourseSession: checks and demonstrates steps for a student's folder, and stores which ones are passed."""

import secrets
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, ExitStack, nullcontext
from dataclasses import dataclass
from itertools import groupby

from rich.console import Console
from rich.text import Text

from dts_tools.course.copies import Snapshot, snapshot_of, stage_without_copy
from dts_tools.course.course import Lesson, lessons
from dts_tools.course.folder import COMMANDS, BadFolder, StudentFolder
from dts_tools.course.grading import StepResult, check
from dts_tools.course.java import is_java
from dts_tools.course.java_project import check_programs, missing_program
from dts_tools.course.servers import Servers, private_servers
from dts_tools.course.terminal.demonstration import DemonstrationPage
from dts_tools.course.terminal.page import StepPage
from dts_tools.course.terminal.solution import SolutionPage
from dts_tools.demo.terminal.pace import Pace, Quit
from dts_tools.learning_path.directions import language_option, what_next
from dts_tools.learning_path.steps import PathStep
from dts_tools.output.exit_codes import ExitCode

STUCK = 3
"""After so many failed checks of a step, the solution is offered."""


@dataclass(frozen=True, slots=True)
class CourseSession:
    """The course in one student's folder."""

    folder: StudentFolder
    console: Console
    language: str
    seed: int | None = None
    stay: Callable[[Servers], None] | None = None
    """Called after a check has found a mistake, while everything still runs."""

    def check(self, lesson: Lesson) -> ExitCode:
        """Check a step. If it passes for the first time, also check the steps before it."""
        return self._check([lesson], again=True)

    def verdict(self, lesson: Lesson) -> StepResult:
        """Check a step without storing the result."""
        self._demand(lesson)
        with private_servers(self._servers(lesson)) as servers:
            return self._verdict(lesson, servers)

    def check_stage(self, stage: int) -> ExitCode:
        """Check all steps of a stage, up to the first mistake."""
        for lesson in lessons(stage):
            if not lesson.runs_here:
                self.console.print(Text(lesson.texts(self.language)("step.needs_linux", number=lesson), style="yellow"))
        groups = groupby((lesson for lesson in lessons(stage) if lesson.runs_here), self._servers)
        if any(self._check(list(steps), again=False) for _, steps in groups):
            return ExitCode.FAILED
        self.go_on(stage)
        return ExitCode.OK

    def go_on(self, stage: int, after: int = 0, *, brief: bool = False) -> None:
        """Print the next open step of a stage, or what follows the stage. `brief` omits the assignment."""
        passed = self.folder.passed()
        left = [lesson for lesson in lessons(stage) if lesson.runs_here and str(lesson) not in passed]
        if not left:
            self.console.print(what_next(PathStep(stage, "course"), self.language), style="bold", soft_wrap=True)
            return
        following = next((lesson for lesson in left if lesson.number > after), left[0])
        if not brief:
            self.announce(following)
        self._offer_check(following)

    def announce(self, lesson: Lesson | None = None) -> None:
        """Print the assignment of a step, or of the student's next one."""
        lesson = lesson or self.folder.current()
        if lesson is None:
            texts, passed = lessons()[0].texts(self.language), self.folder.passed()
            left = [other for other in lessons() if str(other) not in passed]
            remarks = [texts("step.needs_linux", number=other) for other in left if not other.runs_here]
            if skipped := [other for other in left if other.runs_here]:
                remarks.append(texts("course.skipped", stage=skipped[0].stage))
            self.console.print("\n".join(remarks) or texts("course.finished"))
            self.go_on(lessons()[-1].stage)
            return
        page = self._page(lesson)
        page.title()
        page.assignment()
        page.invite()

    def show(self, lesson: Lesson, pace: Pace) -> ExitCode:
        """Demonstrate the problem with one of our programs, then print the assignment."""
        lesson.check_platform()
        stage = DemonstrationPage(self.console, lesson, self.language, pace, in_java=is_java(self.folder))
        stage.title()
        try:
            with private_servers(lesson.servers) as servers:
                stage.play(servers, self._seed())
        except Quit:
            return ExitCode.OK
        self.console.print()
        stage.assignment(why=False)
        self._offer_check(lesson)
        return ExitCode.OK

    def hint(self, lesson: Lesson) -> ExitCode:
        """Print the assignment of a step, which may have left the screen long ago, and its hint."""
        page = self._page(lesson)
        page.title()
        page.assignment(why=False)
        page.hint()
        page.offer_solution()
        return ExitCode.OK

    def solution(self, lesson: Lesson, form: str = "solution") -> ExitCode:
        """Print our programs for a step. The form "diff" prints only the changes, and "save" writes a new folder."""
        page = SolutionPage(self.console, lesson, self.language, in_java=is_java(self.folder))
        if form == "save":
            page.save(self.folder.path)
        elif form == "diff":
            page.diff()
        else:
            page.whole()
        return ExitCode.OK

    def keep_earlier_work(self) -> None:
        """Copy the programs of a folder that has passed steps but no copy, before the student rewrites them."""
        stage = stage_without_copy(self.folder)
        if stage is None or not (self.folder.path / COMMANDS).exists():
            return
        texts = lessons(stage)[0].texts(self.language)
        try:
            with snapshot_of(self.folder) as snapshot:
                # Nobody knows which steps they pass today. Without a list of steps, no later copy replaces this one.
                copy = snapshot.keep(stage, ())
        except BadFolder as error:
            remark = texts("copy.failed", why=error.translated(self.language))
            self.console.print(Text(remark, style="yellow"), soft_wrap=True)
            return
        if copy:
            remark = texts("copy.unchecked", stage=stage, folder=copy.relative_to(self.folder.path))
            self.console.print(Text(remark, style="dim"), soft_wrap=True)

    def _page(self, lesson: Lesson) -> StepPage:
        return StepPage(self.console, lesson, self.language, in_java=is_java(self.folder))

    def _offer_check(self, lesson: Lesson) -> None:
        text = lesson.texts(self.language)("course.check", number=lesson)
        self.console.print(f"\n{text}\n  dts learn {lesson}{language_option(self.language)}", style="bold")

    def _servers(self, lesson: Lesson) -> Sequence[str]:
        return lesson.servers_for(self.folder.commands())

    def _check(self, steps: Sequence[Lesson], *, again: bool) -> ExitCode:
        """Check steps up to the first mistake, all on the same servers. Keep a copy of programs that pass."""
        self.keep_earlier_work()
        with ExitStack() as running:
            snapshot = running.enter_context(snapshot_of(self.folder))
            servers: Servers | None = None
            proven: list[Lesson] = []
            has_reported_copy = False
            for lesson in steps:
                page = self._page(lesson)
                page.title()
                self._demand(lesson, page)
                with self._busy(lesson):
                    servers = servers or running.enter_context(private_servers(self._servers(lesson)))
                    verdict = self._verdict(lesson, servers, page)
                    if verdict.wrong:
                        if self.folder.note_failure(lesson) >= STUCK:
                            page.offer_solution()
                        return ExitCode.FAILED
                    first_time = str(lesson) not in self.folder.passed()
                    earlier = self._passed_before(lesson) if again and first_time else []
                    if not self._still_pass(earlier, servers):
                        return ExitCode.FAILED
                proven += [*earlier, lesson]
                remark = self._keep(snapshot, proven) if lesson.step.roles else None
                self.folder.note(lesson, passed=True)
                page.passed(self.folder.passed())
                if remark and (lesson is steps[-1] or not has_reported_copy):
                    has_reported_copy = True
                    self.console.print(remark, soft_wrap=True)
        return ExitCode.OK

    def _keep(self, snapshot: Snapshot, proven: Sequence[Lesson]) -> Text | None:
        """Keep a copy of the programs that have just passed these steps. Returns a line for the student, if any."""
        texts = proven[0].texts(self.language)
        try:
            copy = snapshot.keep(proven[0].stage, list(map(str, proven)))
        except BadFolder as error:
            return Text(texts("copy.failed", why=error.translated(self.language)), style="yellow")
        return Text(texts("copy.kept", folder=copy.relative_to(self.folder.path)), style="dim") if copy else None

    def _busy(self, lesson: Lesson) -> AbstractContextManager[object]:
        """Show on a terminal that a check is running."""
        if not self.console.is_terminal or self.stay:
            return nullcontext()
        return self.console.status(lesson.texts(self.language)("step.checking", number=lesson))

    def _demand(self, lesson: Lesson, page: StepPage | None = None) -> None:
        """Print the assignment and raise BadFolder if learn.toml lacks a program that the step needs.

        Also raises BadFolder if a Java project can't work in this step, and NeedsLinux.
        """
        lesson.check_platform()
        for role in sorted(lesson.step.roles - self.folder.commands().keys()):
            if page:
                page.assignment()
                page.invite()
            if is_java(self.folder):
                raise missing_program(lesson, role)
            raise BadFolder("missing", step=lesson, role=role)
        check_programs(lesson, self.folder)

    def _verdict(self, lesson: Lesson, servers: Servers, page: StepPage | None = None) -> StepResult:
        """Check a step. A mistake is shown on `page` while the programs and servers still run."""

        def stay() -> None:
            if page and self.stay:
                self.stay(servers)

        commands = self.folder.commands()
        return check(
            lesson,
            servers,
            commands,
            self.folder.path,
            self._seed(),
            audience=page,
            brief=page is None,
            stay=stay,
            show=page.wrong if page else None,
        )

    def _passed_before(self, lesson: Lesson) -> Sequence[Lesson]:
        """Return the passed steps of the stage before this one, as far as they can be checked here."""
        there, passed = self.folder.commands().keys(), self.folder.passed()
        earlier = [other for other in lessons(lesson.stage) if other.number < lesson.number and str(other) in passed]
        return [other for other in earlier if other.runs_here and other.step.roles and other.step.roles <= there]

    def _still_pass(self, earlier: Sequence[Lesson], servers: Servers) -> bool:
        """Check passed steps again, because a change for one step may break another."""
        if not earlier:
            return True
        self.console.print()
        self.console.print(Text(earlier[0].texts(self.language)("step.again"), style="dim"))
        for other in earlier:
            verdict = self._verdict(other, servers)
            if verdict.wrong:
                self.folder.note(other, passed=False)
                page = self._page(other)
                page.title()
                page.wrong(verdict)
                return False
            self.console.print(Text.assemble(("✓ ", "green"), f"{other}"), end="  ")
        self.console.print()
        return True

    def _seed(self) -> int:
        return secrets.randbelow(1_000_000) if self.seed is None else self.seed
