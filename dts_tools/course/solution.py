"""Our solution of a step: whole, as the change since the step before, or in a folder of its own."""

import difflib
from collections.abc import Mapping
from pathlib import Path

from dts_tools.course import java
from dts_tools.course.course import Lesson, lessons
from dts_tools.course.folder import COMMANDS, BadFolder, StudentFolder


def changes(lesson: Lesson) -> Mapping[str, tuple[Lesson | None, str]]:
    """Return for each role the last step before that has this program, and a unified diff, which may be empty.

    If the program is new in this step, return None and the whole program.
    """
    found: dict[str, tuple[Lesson | None, str]] = {}
    earlier = lessons()[: lessons().index(lesson)]
    for role, path in lesson.solution().items():
        before = next((previous for previous in reversed(earlier) if role in previous.solution()), None)
        text = path.read_text(encoding="utf-8")
        if before:
            old = before.solution()[role].read_text(encoding="utf-8").splitlines(keepends=True)
            names = f"{before}/{role}.py", f"{lesson}/{role}.py"
            text = "".join(difflib.unified_diff(old, text.splitlines(keepends=True), *names))
        found[role] = before, text
    return found


def save(lesson: Lesson, parent: Path, *, in_java: bool = False) -> Path:
    """Write the programs and a learn.toml into a new folder, and return it. Raises BadFolder if it exists.

    `in_java` writes the Java project that solves the whole stage.
    """
    folder, programs = parent / f"solution-{lesson}", lesson.solution()
    try:
        folder.mkdir()
        if in_java:
            java.write_solution(lesson.stage, folder)
        else:
            for role, path in programs.items():
                (folder / f"{role}.py").write_bytes(path.read_bytes())
            (folder / COMMANDS).write_text("".join(f'{role} = "python {role}.py"\n' for role in programs))
    except FileExistsError:
        raise BadFolder("exists", file=folder) from None
    except OSError as error:
        raise BadFolder("unwritable", file=folder, error=error.strerror) from error
    StudentFolder(folder).note_stage(lesson.stage)
    return folder
