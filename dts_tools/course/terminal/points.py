"""PointsTable: the points of a class as a table, CSV or JSON. A passed step is one point. Internal."""

import csv
import io
import re
from collections.abc import Iterable, Mapping, Sequence

import click

from dts_tools.course.course import lessons
from dts_tools.course.student_result import StudentResult
from dts_tools.demo.engine.texts import Texts
from dts_tools.output.console import one_line, print_table

# In some countries, a spreadsheet begins a new cell at each semicolon.
_FORMULA = re.compile(r'(^|;)(?=[\s"]*[-+=@－＋＝＠])')
_MONTH = "jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec"
_VALUE = re.compile(rf"\W*\d|(true|false)$|({_MONTH})[a-z]*\W*\d", re.IGNORECASE)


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
            rows.append([_as_name(str(student.folder)), *cells, self._remark(student)])
        _print_rows(rows)

    def _points(self, student: StudentResult) -> Mapping[str, int]:
        return {stage: len(steps.intersection(student.passed)) for stage, steps in self._steps.items()}

    def _total(self, student: StudentResult) -> int:
        return sum(self._points(student).values())

    def _remark(self, student: StudentResult) -> str:
        remark = self._texts("report.error", why=student.error) if student.error else student.mistake
        return " ".join(remark.split())


def _as_name(text: str) -> str:
    """Put an apostrophe before a name that would become a number, a date or a truth value, like 007 or may-2."""
    return f"'{text}" if _VALUE.match(text) else text


def _print_rows(rows: Iterable[Sequence[str | int]]) -> None:
    """Print CSV. A text that a spreadsheet would run as a formula gets an apostrophe."""
    text = io.StringIO()
    csv.writer(text, quoting=csv.QUOTE_NONNUMERIC).writerows(
        [_FORMULA.sub(r"\1'", one_line(cell)) if isinstance(cell, str) else cell for cell in row] for row in rows
    )
    # Excel reads UTF-8 only after a byte order mark.
    click.echo(text.getvalue().encode("utf-8-sig", errors="backslashreplace"), nl=False)
