"""Internal. Copies the starter of a step into a student's folder. It never changes a student's program."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from dts_tools.course.course import Lesson
from dts_tools.course.folder import COMMANDS, BadFolder, NoFolder, StudentFolder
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
    """
    try:
        commands = folder.commands()
    except NoFolder:
        commands = {}
    try:
        return [_copy(lesson, role, folder.path, commands, language) for role in lesson.starters()]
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
    beside = folder / f"{role}_{lesson.stage}_{lesson.number}.py"
    if beside.exists():
        return CopiedStarter("kept", role, beside.name)
    beside.write_text(text, encoding="utf-8")
    return CopiedStarter("beside", role, beside.name)


def _add_line(path: Path, line: str) -> None:
    unfinished = path.exists() and path.read_bytes()[-1:] not in (b"", b"\n")
    with path.open("a", encoding="utf-8") as file:
        file.write(f"\n{line}\n" if unfinished else f"{line}\n")
