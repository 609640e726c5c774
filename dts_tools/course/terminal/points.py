"""PointsTable: the points of a class as a table, CSV or JSON. A passed step is one point."""

import csv
import io
import re
import shutil
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

import click
from rich.cells import cell_len, set_cell_size

from dts_tools.course.course import lessons
from dts_tools.course.student_result import SameAs, StudentResult
from dts_tools.demo.engine.texts import Texts
from dts_tools.output.console import colour_wanted, on_terminal, one_line, print_table

# In some countries, a spreadsheet begins a new cell at each semicolon.
_FORMULA = re.compile(r'(^|;)(?=[\s"]*[-+=@－＋＝＠])')
_MONTH = "jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec"
_VALUE = re.compile(rf"\W*\d|(true|false)$|({_MONTH})[a-z]*\W*\d", re.IGNORECASE)
_WIDEST_SAME_AS = 32
_SHORTEST_REMARK = 24


class PointsTable:
    """Counts the steps of these stages. It prints one row at a time, so it needs each folder's matches in advance."""

    def __init__(self, stages: Sequence[int], texts: Texts, folders: Mapping[Path, SameAs]) -> None:
        self._same_as = folders
        self._steps = {str(stage): set(map(str, lessons(stage))) for stage in stages}
        self._possible, self._texts = sum(map(len, self._steps.values())), texts
        names = ("folder", "points", "first", "not_checked", "same_as")
        self._headings = [texts(f"report.{name}").upper() for name in names]
        matches = [self._headings[4], *map(self._matches, folders)]
        self._widest_matches = min(max(cell_len(one_line(cell)) for cell in matches), _WIDEST_SAME_AS)
        self._widest_name = max(cell_len(one_line(str(name))) for name in (self._headings[0], *folders))

    def record(self, student: StudentResult) -> Mapping[str, object]:
        """Return a result as JSON."""
        return {
            "folder": str(student.folder),
            "passed": student.passed,
            "mistake": student.mistake or None,
            "points": None if student.error else self._total(student),
            "possible": self._possible,
            "stages": None if student.error else self._points(student),
            "error": student.error or None,
            "notChecked": student.not_checked,
            "sameAs": {
                "solutions": self._same_as[student.folder].solutions,
                "folders": list(map(str, self._same_as[student.folder].folders)),
            },
        }

    def print_headings(self, *, as_csv: bool) -> None:
        """Print the headings. Those of CSV are the same in all languages, and a table has none in a pipe."""
        if as_csv:
            stages = [f"stage {stage}" for stage in self._steps]
            # Excel reads UTF-8 only after a byte order mark.
            _print_csv(["folder", "points", "possible", *stages, "mistake", "not checked", "same as"], "utf-8-sig")
        elif on_terminal():
            click.echo(click.style(self._aligned(*self._headings), bold=True), color=colour_wanted(sys.stdout))

    def print_row(self, student: StudentResult, *, as_csv: bool) -> None:
        """Print the row of a student."""
        matches = self._matches(student.folder)
        if as_csv:
            numbers = [self._total(student), self._possible, *self._points(student).values()]
            cells: Sequence[str | int] = [""] * len(numbers) if student.error else numbers
            name = _as_name(str(student.folder))
            _print_csv([name, *cells, self._remark(student), len(student.not_checked), _as_name(matches)])
            return
        points = "" if student.error else f"{self._total(student)}/{self._possible}"
        start = (str(student.folder), points, self._remark(student))
        not_checked = str(len(student.not_checked))
        if on_terminal():
            click.echo(self._aligned(*map(one_line, (*start, not_checked, matches))))
        else:
            print_table((), [(*start, not_checked, matches)])

    def _aligned(self, folder: str, points: str, remark: str, not_checked: str, matches: str) -> str:
        widths = (self._widest_name, max(cell_len(self._headings[1]), len("30/30")), cell_len(self._headings[3]))
        start = "".join(f"{cell}  " for cell in map(set_cell_size, (folder, points, not_checked), widths, strict=False))
        start += f"{set_cell_size(_shortened(matches, self._widest_matches), self._widest_matches)}  "
        space = max(shutil.get_terminal_size().columns - cell_len(start), _SHORTEST_REMARK)
        return start + _shortened(remark, space)

    def _matches(self, folder: Path) -> str:
        same_as = self._same_as[folder]
        solutions = [self._texts("report.solution", name=name) for name in same_as.solutions]
        return ", ".join([*solutions, *map(str, same_as.folders)])

    def _points(self, student: StudentResult) -> Mapping[str, int]:
        return {stage: len(steps.intersection(student.passed)) for stage, steps in self._steps.items()}

    def _total(self, student: StudentResult) -> int:
        return sum(self._points(student).values())

    def _remark(self, student: StudentResult) -> str:
        remark = self._texts("report.error", why=student.error) if student.error else student.mistake
        return " ".join(remark.split())


def _shortened(text: str, width: int) -> str:
    return text if cell_len(text) <= width else set_cell_size(text, width - 1) + "…"


def _as_name(text: str) -> str:
    """Put an apostrophe before a name that would become a number, a date or a truth value, like 007 or may-2."""
    return f"'{text}" if _VALUE.match(text) else text


def _print_csv(row: Sequence[str | int], encoding: str = "utf-8") -> None:
    """Print a row of CSV. A text that a spreadsheet would run as a formula gets an apostrophe."""
    text = io.StringIO()
    csv.writer(text, quoting=csv.QUOTE_NONNUMERIC).writerow(
        [_FORMULA.sub(r"\1'", one_line(cell)) if isinstance(cell, str) else cell for cell in row]
    )
    click.echo(text.getvalue().encode(encoding, errors="backslashreplace"), nl=False)
