"""StudentResult: what `dts learn report` has found in one folder."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path


@dataclass(frozen=True, slots=True)
class SameAs:
    """Who else has one of a folder's source files."""

    solutions: Sequence[str] = ()
    """Our programs, like 1.7, 2-java or 2-tiny."""
    folders: Sequence[Path] = ()


@dataclass(slots=True)
class StudentResult:
    """The result of one student."""

    folder: Path
    passed: list[str] = field(default_factory=list)
    """The steps that a program of the student has just passed."""
    mistake: str = ""
    """The first mistake, or '' if there is none."""
    at_end: bool = False
    """Whether a step that is not solved was found."""
    error: str = ""
    """Why the check broke off. Then the student has no points, not 0."""
    not_checked: list[str] = field(default_factory=list)
    """The steps that the folder lists as passed, but whose programs are missing or refused. They give no points."""
