"""Copies the starter of a step into a student's folder. It never changes a student's program."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from dts_tools.course import java
from dts_tools.course.course import Lesson
from dts_tools.course.folder import COMMANDS, BadFolder, NoFolder, StudentFolder
from dts_tools.course.java_project import check_starter
from dts_tools.course.starters import translated


@dataclass(frozen=True, slots=True)
class CopiedStarter:
    """What happened to a starter. `outcome` is the id of the text that says so, under [starter] in the catalogue."""

    outcome: str
    role: str
    file: str


def copy_starters(lesson: Lesson, folder: StudentFolder, language: str = "en") -> list[CopiedStarter]:
    """Copy the starters of a step, with comments in this language. Raises BadFolder.

    A starter becomes the program of its role if the student has none. Otherwise it is written next to that program.
    A student who writes Java gets the starter in Java.
    """
    try:
        commands = folder.commands()
    except NoFolder:
        commands = {}
    try:
        copy = _copy_java if java.is_java(folder) else _copy
        return [copy(lesson, role, folder.path, commands, language) for role in lesson.starters()]
    except OSError as error:
        raise BadFolder("unwritable", file=error.filename, error=error.strerror) from error


def _copy(lesson: Lesson, role: str, folder: Path, commands: Mapping[str, str], language: str) -> CopiedStarter:
    text, program = translated(lesson.starters()[role], language), folder / f"{role}.py"
    # The student may have added the line to learn.toml already, as the assignment says.
    if not program.exists() and program.name in commands.get(role, program.name).split():
        program.write_text(text, encoding="utf-8")
        if role not in commands:
            _add_line(folder / COMMANDS, f'{role} = "python {program.name}"')
        return CopiedStarter("made", role, program.name)
    return _copy_beside(lesson, role, lesson.starters()[role], folder, language)


def _copy_java(lesson: Lesson, role: str, folder: Path, commands: Mapping[str, str], language: str) -> CopiedStarter:
    starter = lesson.starters()[role].with_suffix(".java")
    program = folder / java.source_of(role)
    # Only in a project that began with our starter is it known how a class is built and started.
    is_our_project = any(java.JAR in command for command in commands.values()) and program.parent.is_dir()
    if is_our_project:
        check_starter(lesson, starter, folder)
    is_wanted = role not in commands or commands[role].split()[-1] == program.stem
    if is_our_project and role not in commands:
        _add_line(folder / COMMANDS, f'{role} = "{java.command_of(role)}"')
    if not is_our_project or not is_wanted or program.exists():
        return _copy_beside(lesson, role, starter, folder, language)
    program.write_text(translated(starter, language), encoding="utf-8")
    return CopiedStarter("made", role, java.source_of(role))


def _copy_beside(lesson: Lesson, role: str, starter: Path, folder: Path, language: str) -> CopiedStarter:
    beside = folder / f"{role}_{lesson.stage}_{lesson.number}{starter.suffix}"
    if beside.exists():
        return CopiedStarter("kept", role, beside.name)
    beside.write_text(translated(starter, language), encoding="utf-8")
    return CopiedStarter("beside", role, beside.name)


def _add_line(path: Path, line: str) -> None:
    unfinished = path.exists() and path.read_bytes()[-1:] not in (b"", b"\n")
    with path.open("a", encoding="utf-8") as file:
        file.write(f"\n{line}\n" if unfinished else f"{line}\n")
