"""PointsTable: the points of a class as a table, CSV or JSON. A passed step is one point. Internal."""

from collections.abc import Mapping, Sequence

from dts_tools.course.course import lessons
from dts_tools.course.student_result import StudentResult
from dts_tools.demo.engine.texts import Texts
from dts_tools.output.console import print_table
from dts_tools.output.spreadsheet import as_name, print_csv


class PointsTable:
    """Counts the steps of these stages."""

    def __init__(self, stages: Sequence[int], texts: Texts) -> None:
        self._steps = {str(stage): set(map(str, lessons(stage))) for stage in stages}
        self._possible, self._texts = sum(map(len, self._steps.values())), texts

    def record(self, student: StudentResult) -> Mapping[str, object]:
        """Return a result as JSON."""
        return {
            "folder": str(student.folder),
            "passed": student.passed,
            "mistake": student.mistake or None,
            "points": None if student.error else self._total(student),
            "possible": self._possible,
            "stages": None if student.error else self._points(student),
            "recorded": student.recorded,
            "error": student.error or None,
        }

    def print_table(self, students: Sequence[StudentResult]) -> None:
        """Print a row for each student."""
        columns = [self._texts(f"report.{name}") for name in ("folder", "points", "first", "recorded")]
        rows = []
        for student in students:
            points = "" if student.error else f"{self._total(student)}/{self._possible}"
            rows.append((str(student.folder), points, self._remark(student), str(len(student.recorded))))
        print_table(columns, rows, elastic=[self._texts("report.first")])

    def print_csv(self, students: Sequence[StudentResult]) -> None:
        """Print headings, which are the same in all languages, and a row for each student."""
        stages = [f"stage {stage}" for stage in self._steps]
        rows: list[Sequence[str | int]] = [["folder", "points", "possible", *stages, "recorded", "mistake"]]
        for student in students:
            numbers = [self._total(student), self._possible, *self._points(student).values(), len(student.recorded)]
            cells: Sequence[str | int] = [""] * len(numbers) if student.error else numbers
            rows.append([as_name(str(student.folder)), *cells, self._remark(student)])
        print_csv(rows)

    def _points(self, student: StudentResult) -> Mapping[str, int]:
        return {stage: len(steps.intersection(student.passed)) for stage, steps in self._steps.items()}

    def _total(self, student: StudentResult) -> int:
        return sum(self._points(student).values())

    def _remark(self, student: StudentResult) -> str:
        remark = self._texts("report.error", why=student.error) if student.error else student.mistake
        return " ".join(remark.split())
