"""SolutionPage: prints our solution of a step, or saves it."""

from pathlib import Path

from dts_tools.course import java
from dts_tools.course.solution import changes, save
from dts_tools.course.source import excerpt
from dts_tools.course.terminal.page import StepPage


class SolutionPage(StepPage):
    """A step that a person solves has a text instead of programs."""

    def whole(self) -> None:
        """Print our programs, then the code of dts that does the same. A solution in Java only names that code."""
        has_programs = self._has_programs()
        if has_programs and self._announce_java():
            self._java_programs()
            return
        if has_programs:
            for role, path in self._lesson.solution().items():
                self.code(f"{role}.py", path.read_text(encoding="utf-8"))
        for found in filter(None, map(excerpt, self._lesson.step.source)):
            self.code(str(found), found.text)

    def diff(self) -> None:
        """Print what this step changes in each of our programs. In Java, print the whole programs."""
        if not self._has_programs():
            return
        if self._announce_java():
            self.prose(self._texts("java_solution.whole"))
            self._java_programs()
            return
        for role, (before, text) in changes(self._lesson).items():
            if text:
                self.code(f"{role}.diff" if before else f"{role}.py", text)
            else:
                self._console.print()
                self.prose(self._texts("solution.unchanged", file=f"{role}.py", number=before))

    def save(self, parent: Path) -> None:
        """Write our programs into a new folder. Raises BadFolder."""
        if self._has_programs():
            folder = save(self._lesson, parent, in_java=self._announce_java())
            self.prose(self._texts("solution.saved", folder=folder.name, number=self._lesson))

    def _announce_java(self) -> bool:
        """Print which solution a student who writes Java gets. Returns whether it is in Java."""
        if not self._in_java:
            return False
        has_java = bool(java.solutions(self._lesson.stage))
        self.prose(self._texts("java.solved" if has_java else "java_solution.none", stage=self._lesson.stage))
        return has_java

    def _java_programs(self) -> None:
        for role, path in java.solutions(self._lesson.stage).items():
            if role in self._lesson.roles:
                self.code(path.name, path.read_text(encoding="utf-8"))
        self._console.print()
        self._name_sources()

    def _has_programs(self) -> bool:
        """Print the title, and the text of a step without programs."""
        self.title()
        if self._lesson.step.answer:
            self.prose(self._texts(f"solution.{self._name}"))
        return not self._lesson.step.answer
