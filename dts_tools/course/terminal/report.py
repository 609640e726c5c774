"""`dts learn report`: checks the folders of many students again."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from dts_tools.cli.exit_codes import ExitCode
from dts_tools.cli.views.console import Cell, print_json, print_note, print_table
from dts_tools.course.course import STAGES, Lesson, lessons
from dts_tools.course.folder import BadFolder, NoFolder, StudentFolder
from dts_tools.course.grading import StepResult, check
from dts_tools.course.servers import Servers, private_servers
from dts_tools.course.terminal.page import headline
from dts_tools.demo.engine.texts import load

SEED = 1
"""All students get the same random values."""


@dataclass(slots=True)
class StudentResult:
    """The result of one student."""

    folder: Path
    passed: list[str] = field(default_factory=list)
    mistake: str = ""
    """The first mistake, or '' if there is none so far."""
    at_end: bool = False
    """Whether the first step that is not solved was found. Later stages are only checked if the student began them."""


def report(folders: Sequence[Path], language: str, *, as_json: bool) -> ExitCode:
    """Check all folders, each stage up to its first mistake, and print a table."""
    texts = load("dts_tools.course", language)
    found = [StudentResult(path) for path in folders]
    for stage in STAGES:
        steps = [lesson for lesson in lessons(stage) if not lesson.step.answer]
        able = [one for one in found if _can_be_checked(one, steps)]
        if able:
            roles = {role for one in able for role in StudentFolder(one.folder).commands()}
            with private_servers(steps[0].servers_for(roles)) as servers:
                for one in able:
                    print_note(f"{one.folder} …")
                    _check_stage(one, steps, servers, language)
        for one in found:
            one.passed += [
                str(lesson) for lesson in lessons(stage) if lesson.step.answer and _recorded_as_passed(one, [lesson])
            ]
    if as_json:
        print_json({"students": [_record(one) for one in found]})
    else:
        columns = [texts(f"report.{name}") for name in ("folder", "passed", "first")]
        print_table(columns, [_row(one) for one in found], elastic=columns[-1:])
    return ExitCode.OK


def _can_be_checked(one: StudentResult, steps: Sequence[Lesson]) -> bool:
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
        one.passed += _recorded_as_passed(one, steps)
        return False
    return steps[0].step.roles <= there and bool(not one.at_end or _recorded_as_passed(one, steps))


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
            one.passed.append(str(lesson))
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


def _record(one: StudentResult) -> Mapping[str, object]:
    return {"folder": str(one.folder), "passed": one.passed, "mistake": one.mistake or None}


def _row(one: StudentResult) -> Sequence[Cell | str]:
    return (str(one.folder), f"{len(one.passed)}/{len(lessons())}", one.mistake)
