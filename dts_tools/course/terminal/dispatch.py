"""Runs a command line of `dts learn`."""

import math
import shlex
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import click
from rich.console import Console

from dts_tools.course import java, java_build
from dts_tools.course.copies import hide_copies_from_pytest
from dts_tools.course.course import STAGES, Lesson, NoSuchStep, lesson, lessons
from dts_tools.course.folder import COMMANDS, PROGRESS, BadFolder, NoFolder, StudentFolder
from dts_tools.course.grading import StepResult, headline
from dts_tools.course.java_texts import texts_for
from dts_tools.course.own_work import require_own_work
from dts_tools.course.program_files import COPIES
from dts_tools.course.servers import Servers
from dts_tools.course.stage5.broken import NoPendingQuestion
from dts_tools.course.starters import begin, languages
from dts_tools.course.step_starters import copy_starters
from dts_tools.course.student_programs import CheckFailed
from dts_tools.course.terminal.course import CourseSession
from dts_tools.course.terminal.page import StepPage, prose
from dts_tools.course.terminal.report import record, report
from dts_tools.demo.engine.texts import Texts, load
from dts_tools.demo.terminal.keyboard import at_keyboard, keyboard
from dts_tools.demo.terminal.pace import KeyPace, NoPause
from dts_tools.lab.until import until
from dts_tools.output.console import page_console, print_json
from dts_tools.output.exit_codes import ExitCode

PASSED_OVER = ("__pycache__", "node_modules", "target", COPIES)
"""Folders that are ignored when looking for changed files."""


@dataclass(frozen=True, slots=True)
class LearnOptions:
    """A command line of `dts learn`. `what` is a step, a stage, or a word with arguments."""

    what: Sequence[str]
    mode: str
    language: str
    stay: bool = False
    seed: int | None = None
    as_json: bool = False
    as_csv: bool = False
    stages: Sequence[int] = ()
    sandbox: bool | None = None
    jobs: int | None = None


def run(wanted: LearnOptions) -> ExitCode:
    """Run the command. Raises UsageError, NoSuchStep, BadFolder, or LabError if servers can't be started."""
    word, *more = wanted.what or [""]
    texts = load("dts_tools.course", wanted.language)
    if word != "report" and (wanted.as_csv or wanted.stages or wanted.jobs or wanted.sandbox is not None):
        raise click.UsageError(
            "--stage, --csv, --jobs, --sandbox and --no-sandbox are options of `dts learn report DIR...`"
        )
    if word != "report" and not wanted.as_json:
        # Release 0.24.0 made its copies without this.
        hide_copies_from_pytest(Path.cwd())
    if word == "start":
        return _start(more, texts, wanted)
    if word == "report":
        return _report([Path(folder) for folder in more or ["."]], wanted)
    if more and (one := next((lesson for lesson in lessons() if str(lesson) == word), None)) and one.step.answer:
        return answer(one, more, wanted.language)
    if more:
        raise click.UsageError(texts("usage.more", more=" ".join(more), word=word))
    try:
        return _learn(word, texts, wanted)
    except BadFolder as error:
        raise error.translated(wanted.language) from error


def answer(lesson: Lesson, words: Sequence[str], language: str) -> ExitCode:
    """Print whether a person's answer to step 5.1 is right, or a clue.

    Raises NoPendingQuestion unless `dts learn` waits for the answer in another terminal.
    """
    page, texts = StepPage(page_console(), lesson, language), lesson.texts(language)
    try:
        if lesson.step.answer:
            lesson.step.answer(words)
    except NoPendingQuestion:
        raise NoPendingQuestion(texts("usage.answer", number=lesson)) from None
    except CheckFailed as wrong:
        page.prose(headline(StepResult(lesson, 0, 0.0, wrong), texts), sign=("✗ ", "bold red"), style="red")
        return ExitCode.FAILED
    page.prose(texts("step.right"), sign=("✓ ", "bold green"))
    return ExitCode.OK


def _report(folders: Sequence[Path], wanted: LearnOptions) -> ExitCode:
    if wanted.as_json and wanted.as_csv:
        raise click.UsageError("choose either --json or --csv")
    for folder in folders:
        if str(folder) in map(str, STAGES) and not folder.exists():
            raise click.UsageError(f"there is no folder {folder}; to choose a stage, write --stage {folder}")
    return report(
        folders,
        wanted.language,
        as_json=wanted.as_json,
        as_csv=wanted.as_csv,
        stages=wanted.stages,
        sandbox=wanted.sandbox is not False,
        jobs=wanted.jobs,
    )


def _learn(number: str, texts: Texts, wanted: LearnOptions) -> ExitCode:
    page, folder = page_console(), StudentFolder(Path.cwd())
    stay = _stay(page, texts) if wanted.stay else None
    course = CourseSession(folder, page, wanted.language, wanted.seed, stay)
    if number.isdigit() and int(number) in STAGES:
        if wanted.mode in ("show", "hint", "solution", "diff", "save"):
            raise click.UsageError(texts("usage.stage", mode=wanted.mode, stage=number))
        _prepare(course)
        return course.check_stage(int(number))
    one = _lesson(number, texts) if number else folder.current()
    if one is None:
        course.announce()
        return ExitCode.OK
    return _on_step(course, one, texts, wanted)


def _lesson(number: str, texts: Texts) -> Lesson:
    try:
        return lesson(number)
    except NoSuchStep:
        ranges = texts("course.comma").join(f"{lessons(stage)[0]}–{lessons(stage)[-1]}" for stage in STAGES)
        raise NoSuchStep(texts("usage.step", number=number, ranges=ranges)) from None


def _on_step(course: CourseSession, one: Lesson, texts: Texts, wanted: LearnOptions) -> ExitCode:
    modes: Mapping[str, Callable[[], ExitCode]] = {
        "show": lambda: _show(course, one),
        "hint": lambda: course.hint(one),
        "solution": lambda: course.solution(one),
        "diff": lambda: course.solution(one, "diff"),
        "save": lambda: course.solution(one, "save"),
    }
    if wanted.mode in modes:
        return modes[wanted.mode]()
    try:
        course.folder.commands()
    except NoFolder:
        _welcome(course.console, texts)
        course.announce(one)
        return ExitCode.USAGE
    if wanted.mode == "watch":
        return _watch(course, wanted, texts)
    if wanted.as_json:
        return _as_json(course, one)
    _prepare(course)
    return _check(course, one)


def _prepare(course: CourseSession) -> None:
    """Make sure that a check judges the student's current sources: refuse others, and build. Raises BadFolder."""
    try:
        require_own_work(course.folder)
    except NoFolder:
        return
    texts = load("dts_tools.course", course.language)
    for output in java_build.outputs(course.folder):
        if not java_build.is_current(output):
            click.echo(texts("java.building", file=output.relative_to(course.folder.path)), err=True)
            java_build.build(output)


def _as_json(course: CourseSession, one: Lesson) -> ExitCode:
    """Check a step and print JSON. Nothing is stored, and no other step is checked."""
    if one.step.answer:
        raise click.UsageError(f"step {one} is solved by a person; leave out --json")
    texts = texts_for(course.folder, one, course.language)
    try:
        _prepare(course)
    except BadFolder as error:
        unchecked = record(StepResult(one, course.seed or 0, 0.0, None), texts)
        print_json({**unchecked, "passed": False, "mistake": str(error.translated(course.language))})
        raise
    verdict = course.verdict(one)
    print_json(record(verdict, texts))
    return ExitCode.FAILED if verdict.wrong else ExitCode.OK


def _check(course: CourseSession, one: Lesson) -> ExitCode:
    repeated = str(one) in course.folder.passed()
    code = course.check(one)
    if code is ExitCode.OK and not repeated and course.folder.current() is None:
        course.announce()
    elif code is ExitCode.OK:
        course.go_on(one.stage, one.number, brief=repeated)
    return code


def _welcome(page: Console, texts: Texts) -> None:
    prose(page, texts("course.welcome"))
    page.print()
    prose(page, texts("course.start"))


def _start(more: Sequence[str], texts: Texts, wanted: LearnOptions) -> ExitCode:
    language = more[0] if more else "python"
    if language in map(str, STAGES):
        return _start_stage(int(language), texts, wanted)
    if language[:1].isdigit():
        return _start_step(_lesson(language, texts), texts, wanted)
    if language not in languages():
        raise click.UsageError(
            texts("usage.language", language=language, known=texts("course.comma").join(languages()))
        )
    page, folder = page_console(), Path.cwd()
    made, kept = begin(language, folder, wanted.language)
    for name in kept:
        page.print(texts("course.kept", file=name))
    if made:
        page.print(texts("course.made", files=texts("course.comma").join(made)))
        prose(page, texts("java.first" if language == "java" else "course.first"))
    if language == "java" and COMMANDS in kept and not java.is_java(StudentFolder(folder)):
        prose(page, texts("java.unused", command=java.command_of("agent")))
    course = CourseSession(StudentFolder(folder), page, wanted.language)
    course.go_on((course.folder.current() or lessons()[-1]).stage)
    return ExitCode.OK


def _start_stage(stage: int, texts: Texts, wanted: LearnOptions) -> ExitCode:
    page, folder = page_console(), StudentFolder(Path.cwd())
    if (folder.path / COMMANDS).exists():
        course = CourseSession(folder, page, wanted.language)
        course.keep_earlier_work()
        folder.note_stage(stage)
        _offer_to_catch_up(course, stage, texts)
        course.go_on(stage)
        return ExitCode.OK
    if stage == STAGES[0]:
        return _start([], texts, wanted)
    prose(page, texts("course.elsewhere", stage=stage, before=lessons(stage - 1)[-1]))
    return ExitCode.USAGE


def _offer_to_catch_up(course: CourseSession, stage: int, texts: Texts) -> None:
    if stage == STAGES[0]:
        return
    before = lessons(stage - 1)[-1]
    has_passed = str(before) in course.folder.passed()
    if not has_passed and not before.step.roles <= course.folder.commands().keys():
        prose(course.console, texts("course.catch_up", stage=stage, before=before))


def _start_step(one: Lesson, texts: Texts, wanted: LearnOptions) -> ExitCode:
    if not one.starters():
        known = texts("course.comma").join(str(other) for other in lessons() if other.starters())
        raise click.UsageError(texts("starter.none", number=one, known=known))
    page, folder = page_console(), StudentFolder(Path.cwd())
    CourseSession(folder, page, wanted.language).keep_earlier_work()
    try:
        copied = copy_starters(one, folder, wanted.language)
    except BadFolder as error:
        raise error.translated(wanted.language) from error
    folder.note_stage(one.stage)
    step_page = StepPage(page, one, wanted.language)
    step_page.title()
    step_page.assignment(why=False, offer_starter=False)
    page.print()
    for starter in copied:
        prose(page, texts(f"starter.{starter.outcome}", file=starter.file, role=starter.role, number=one))
    return ExitCode.OK


def _show(course: CourseSession, one: Lesson) -> ExitCode:
    with keyboard() as pressed:
        pace = KeyPace(pressed) if at_keyboard() and sys.stdout.isatty() else NoPause()
        return course.show(one, pace)


def _stay(page: Console, texts: Texts) -> Callable[[Servers], None]:
    def stay(servers: Servers) -> None:
        with keyboard() as pressed:
            page.print(texts("step.stay", home=shlex.quote(str(servers.home))), style="bold", soft_wrap=True)
            pressed(None if at_keyboard() else 0)

    return stay


def _watch(course: CourseSession, wanted: LearnOptions, texts: Texts) -> ExitCode:
    """Check the current step now and after each save, until Ctrl-C."""
    while True:
        saved = _modification_times(course.folder.path)
        one = lesson(wanted.what[0]) if wanted.what else course.folder.current()
        if one is None:
            course.announce()
            return ExitCode.OK
        try:
            _prepare(course)
        except BadFolder as error:
            click.echo(error.translated(wanted.language), err=True)
        else:
            _check(course, one)
        course.console.print()
        course.console.print(texts("step.changed", folder=course.folder.path), style="dim", soft_wrap=True)
        _await_save(course.folder.path, saved)


def _await_save(folder: Path, saved: Mapping[str, int]) -> None:
    until(lambda: _modification_times(folder) != saved, within=math.inf, every=0.3)


def _modification_times(folder: Path) -> Mapping[str, int]:
    """Return the time of the last change of each file."""
    found = {}
    for path in folder.rglob("*"):
        inside = path.relative_to(folder).parts
        if path.name != PROGRESS and not any(part in PASSED_OVER or part.startswith(".") for part in inside):
            found[str(path)] = path.stat().st_mtime_ns
    return found
