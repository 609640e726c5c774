"""StudentResult: what `dts learn report` has found in one folder."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path


@dataclass(slots=True)
class StudentResult:
    """The result of one student."""

    folder: Path
    passed: list[str] = field(default_factory=list)
    mistake: str = ""
    """The first mistake, or '' if there is none so far."""
    at_end: bool = False
    """Whether the first step that is not solved was found. Later stages are only checked if the student began them."""
    recorded: list[str] = field(default_factory=list)
    """The passed steps that were not run again, and count because the folder's .learn.json lists them."""
    error: str = ""
    """Why the check broke off. Then the student has no points, not 0."""

    def credit(self, steps: Sequence[str]) -> None:
        """Count steps as passed without a check."""
        self.passed += steps
        self.recorded += steps
