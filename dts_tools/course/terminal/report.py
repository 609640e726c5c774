"""`dts learn report`: checks the folders of many students again."""

from collections.abc import Mapping, Sequence
from pathlib import Path

import click

from common.executors.spawn import NoSandbox
from dts_tools.course.course import STAGES, Lesson, lessons
from dts_tools.course.folder import BadFolder, NoFolder, StudentFolder
from dts_tools.course.grading import StepResult, check
from dts_tools.course.sandboxed import SandboxedChecks
from dts_tools.course.servers import Servers, private_servers
from dts_tools.course.student_result import StudentResult
from dts_tools.course.terminal.page import headline
from dts_tools.course.terminal.points import PointsTable
from dts_tools.demo.engine.texts import load
from dts_tools.output.console import print_json, print_note
from dts_tools.output.exit_codes import ExitCode

SEED = 1
"""All students get the same random values."""


def report(
    folders: Sequence[Path],
    language: str,
    *,
    as_json: bool,
    as_csv: bool = False,
    stages: Sequence[int] = (),
    sandbox: bool | None = None,
) -> ExitCode:
    """Check all folders, and print their points. Without `sandbox`, use one if the machine can make it."""
    texts, stages = load("dts_tools.course", language), sorted(set(stages))
    checks = None
    try:
        checks = None if sandbox is False else SandboxedChecks(folders)
    except NoSandbox as error:
        if sandbox:
            raise click.UsageError(f"--sandbox: {error}") from error
        print_note(texts("report.unsafe", why=error))
    if checks:
        found = [_check_inside(checks, folder, stages, language) for folder in folders]
    else:
        found = check_folders(folders, stages, language)
    points = PointsTable(stages or STAGES, texts)
    if as_json:
        print_json({"students": [points.record(student) for student in found], "sandbox": bool(checks)})
    elif as_csv:
        points.print_csv(found)
    else:
        points.print_table(found)
    if any(student.error for student in found):
        print_note(texts("report.incomplete"))
        return ExitCode.UNREACHABLE
    return ExitCode.OK


def _check_inside(checks: SandboxedChecks, folder: Path, stages: Sequence[int], language: str) -> StudentResult:
    try:
        StudentFolder(folder).commands()
    except (NoFolder, BadFolder) as error:
        return StudentResult(folder, mistake=str(error))
    print_note(f"{folder} …")
    return checks.check(folder, stages, language)


def check_folders(folders: Sequence[Path], stages: Sequence[int], language: str) -> list[StudentResult]:
    """Internal. Check each stage up to its first mistake. Without `stages`, check those that a student has reached."""
    found = [StudentResult(path) for path in folders]
    for stage in stages or STAGES:
        steps = [lesson for lesson in lessons(stage) if not lesson.step.answer]
        able = [student for student in found if _can_be_checked(student, steps, chosen=bool(stages))]
        if able:
            roles = {role for student in able for role in StudentFolder(student.folder).commands()}
            with private_servers(steps[0].servers_for(roles)) as servers:
                for student in able:
                    print_note(f"{student.folder} …")
                    _check_stage(student, steps, servers, language)
        for student in found:
            student.credit(_recorded_as_passed(student, [lesson for lesson in lessons(stage) if lesson.step.answer]))
    return found


def _can_be_checked(one: StudentResult, steps: Sequence[Lesson], *, chosen: bool) -> bool:
    """Return whether a student has programs for these steps of a stage.

    Those of an earlier stage may have been changed for a later one. Then its steps count as noted in the folder.
    """
    try:
        there = StudentFolder(one.folder).commands().keys()
    except (NoFolder, BadFolder) as error:
        one.mistake, one.at_end = str(error), True
        return False
    roles = {role for lesson in steps for role in lesson.step.roles}
    later = [lesson for lesson in lessons() if lesson.stage > steps[0].stage and lesson.step.roles & roles]
    if _recorded_as_passed(one, later):
        one.credit(_recorded_as_passed(one, steps))
        return False
    return steps[0].step.roles <= there and bool(chosen or not one.at_end or _recorded_as_passed(one, steps))


def _recorded_as_passed(one: StudentResult, steps: Sequence[Lesson]) -> Sequence[str]:
    """Return those of these steps that the student has passed, according to the folder."""
    passed = StudentFolder(one.folder).passed()
    return [str(lesson) for lesson in steps if str(lesson) in passed]


def _check_stage(one: StudentResult, steps: Sequence[Lesson], servers: Servers, language: str) -> None:
    """Check the steps of a stage up to the first mistake, or the first without a program."""
    commands = StudentFolder(one.folder).commands()
    # A student who is moving code into the service may have no working API right now.
    moving = "service" in commands and any("service" in lesson.step.roles for lesson in steps)
    for lesson in steps:
        if moving and "service" not in lesson.step.roles and _recorded_as_passed(one, [lesson]):
            one.credit([str(lesson)])
            continue
        verdict = check(lesson, servers, commands, one.folder, SEED) if lesson.step.roles <= commands.keys() else None
        if verdict is None or verdict.wrong:
            one.at_end = True
            if verdict and not one.mistake:
                one.mistake = f"{lesson}: {headline(verdict, lesson.texts(language))}"
            return
        one.passed.append(str(lesson))


def record(verdict: StepResult, language: str) -> Mapping[str, object]:
    """Return the result of a check as JSON."""
    wrong = verdict.wrong
    return {
        "step": str(verdict.lesson),
        "passed": wrong is None,
        "mistake": headline(verdict, verdict.lesson.texts(language)) or None,
        "expected": wrong.sight.expected if wrong and wrong.sight else None,
        "found": wrong.seen if wrong else None,
        "done": list(verdict.done),
        "programs": [
            {"name": output.program, "printed": list(output.lines), "exitCode": output.exit_code}
            for output in verdict.said
        ],
        "seed": verdict.seed,
        "seconds": round(verdict.seconds, 1),
    }
