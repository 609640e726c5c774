"""SolutionPage: prints our solution of a step, or saves it."""

from pathlib import Path

from dts_tools.course import java
from dts_tools.course.solution import changes, save
from dts_tools.course.source import excerpt
from dts_tools.course.terminal.page import StepPage


class SolutionPage(StepPage):
    """A step that a person solves has a text instead of programs."""

    def whole(self) -> None:
        """Print our programs, then the code of dts that does the same."""
        if self._has_programs():
            has_java = self._in_java and self._announce_java()
            for role, path in self._lesson.solution().items():
                source = java.solutions(self._lesson.stage)[role] if has_java else path
                self.code(source.name if has_java else f"{role}.py", source.read_text(encoding="utf-8"))
        for found in filter(None, map(excerpt, self._lesson.step.source)):
            self.code(str(found), found.text)

    def diff(self) -> None:
        """Print what this step changes in each of our programs."""
        if not self._has_programs():
            return
        if self._in_java:
            has_java = bool(java.solutions(self._lesson.stage))
            self.prose(self._texts("java.diff" if has_java else "java.unsolved", number=self._lesson))
        for role, (before, text) in changes(self._lesson).items():
            if text:
                self.code(f"{role}.diff" if before else f"{role}.py", text)
            else:
                self._console.print()
                self.prose(self._texts("solution.unchanged", file=f"{role}.py", number=before))

    def save(self, parent: Path) -> None:
        """Write our programs into a new folder. Raises BadFolder."""
        if self._has_programs():
            folder = save(self._lesson, parent, in_java=self._in_java and self._announce_java())
            self.prose(self._texts("solution.saved", folder=folder.name, number=self._lesson))

    def _announce_java(self) -> bool:
        """Print which solution a student who writes Java gets. Returns whether it is in Java."""
        has_java = bool(java.solutions(self._lesson.stage))
        self.prose(self._texts("java.solved" if has_java else "java.unsolved", stage=self._lesson.stage))
        return has_java

    def _has_programs(self) -> bool:
        """Print the title, and the text of a step without programs."""
        self.title()
        if self._lesson.step.answer:
            self.prose(self._texts(f"solution.{self._name}"))
        return not self._lesson.step.answer
