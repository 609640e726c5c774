"""StageRun: a check of one stage with one version of a student's programs, and its result."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, slots=True)
class StageRun:
    """`work` and `programs` are relative to `folder`, which is all that a sandbox shows of the class."""

    folder: Path
    work: Path
    """The directory in which the student has worked. It has the installed libraries."""
    programs: Path
    """The directory with the learn.toml to run: `work`, or a copy in it."""
    stage: int
    skipped: int = 0
    """How many steps these programs have passed already."""


@dataclass(frozen=True, slots=True)
class StageResult:
    """The steps that have passed, up to the first mistake."""

    passed: Sequence[str] = ()
    mistake: str = ""
    certain: bool = True
    """False if a busy machine may have caused the mistake or the error."""
    error: str = ""
    """Why the check broke off."""
    refused: bool = False
    """Whether no program was started, because the build failed or they are not the student's own."""
