"""Folders of students, as they are after some work."""

from pathlib import Path

from dts_tools.course.copies import snapshot_of
from dts_tools.course.course import lessons, solutions_of
from dts_tools.course.folder import COMMANDS, StudentFolder


def write_solution(folder: Path, stage: int, number: int) -> None:
    """Replace the programs of a folder by our solution of a step, in Python. They start by their executable bit."""
    folder.mkdir(parents=True, exist_ok=True)
    programs = solutions_of(stage, number)
    for role, path in programs.items():
        (folder / f"{role}.py").write_text(f"#!/usr/bin/env python\n{path.read_text()}")
        (folder / f"{role}.py").chmod(0o755)
    (folder / COMMANDS).write_text("".join(f'{role} = "./{role}.py"\n' for role in programs))


def keep(folder: Path, stage: int, number: int) -> Path | None:
    """Store what `dts learn` stores when the programs have passed a stage up to this step. Returns the copy."""
    student = StudentFolder(folder)
    passed = lessons(stage)[:number]
    for lesson in passed:
        student.note(lesson, passed=True)
    with snapshot_of(student) as snapshot:
        return snapshot.keep(stage, list(map(str, passed)))
