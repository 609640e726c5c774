"""`dts learn report`: checks the folders of many students again."""

import shlex
import shutil
import sys
import threading
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path

import click
from rich.cells import set_cell_size

from dts_tools.course.class_report.same_as import compare
from dts_tools.course.class_report.schedule import check_class, default_jobs
from dts_tools.course.class_report.stage_run import StageRun
from dts_tools.course.class_report.submission import MAC_METADATA, Submission
from dts_tools.course.class_report.workers import Workers
from dts_tools.course.course import STAGES
from dts_tools.course.grading import StepResult, headline
from dts_tools.course.sandboxed import require_sandbox
from dts_tools.course.student_result import StudentResult
from dts_tools.course.terminal.points import PointsTable
from dts_tools.demo.engine.texts import Texts, load
from dts_tools.output.console import colour_wanted, one_line, print_json, print_note
from dts_tools.output.exit_codes import ExitCode


def report(
    folders: Sequence[Path],
    language: str,
    *,
    as_json: bool,
    as_csv: bool = False,
    stages: Sequence[int] = (),
    sandbox: bool = True,
    jobs: int | None = None,
) -> ExitCode:
    """Check `jobs` folders at once, and print their points in the order of `folders`."""
    texts = load("dts_tools.course", language)
    stages = sorted(set(stages)) or STAGES
    checks = require_sandbox(folders, texts) if sandbox else None
    submissions = [Submission(folder, stages, language) for folder in folders if folder.name != MAC_METADATA]
    same_as = compare({submission.folder: submission.versions for submission in submissions})
    points = PointsTable(stages, texts, same_as)
    progress = _Progress(len(submissions), texts)
    results: dict[Submission, StudentResult] = {}
    unprinted = deque(() if as_json else submissions)
    print_row = partial(points.print_row, as_csv=as_csv)
    if not as_json:
        points.print_headings(as_csv=as_csv)
    try:
        workers = Workers(checks, language)
        with closing(check_class(submissions, workers, jobs or default_jobs(), progress.begins)) as finished:
            for submission in finished:
                results[submission] = submission.result()
                with progress.lock:
                    progress.finished(submission.folder)
                    progress.clear()
                    _print_next_rows(unprinted, results, print_row)
                    progress.redraw()
    finally:
        progress.clear()
        # After Ctrl-C, finished rows may still wait behind an unfinished one.
        _print_next_rows(deque(submission for submission in unprinted if submission in results), results, print_row)
        left = [str(submission.folder) for submission in submissions if submission not in results]
        if as_json:
            students = [points.record(results[submission]) for submission in submissions if submission in results]
            print_json({"students": students, "sandbox": bool(checks), "remaining": left})
        if left:
            print_note(texts("report.remaining", folders=shlex.join(left)))
    if any(student.not_checked for student in results.values()):
        print_note(texts("report.claimed"))
    if any(student.error for student in results.values()):
        print_note(texts("report.incomplete"))
        return ExitCode.UNREACHABLE
    return ExitCode.OK


def _print_next_rows(
    unprinted: deque[Submission],
    results: Mapping[Submission, StudentResult],
    print_row: Callable[[StudentResult], None],
) -> None:
    """Print and remove the first submissions, up to one that has no result."""
    while unprinted and unprinted[0] in results:
        print_row(results[unprinted.popleft()])


class _Progress:
    """Shows the latest run on stderr: in one line below the rows on a terminal, otherwise in a line for each run."""

    def __init__(self, total: int, texts: Texts) -> None:
        self.lock = threading.Lock()
        self._done = 0
        self._total = total
        self._texts = texts
        self._latest = ""
        self._latest_folder: Path | None = None
        self._in_place = colour_wanted(sys.stderr)

    def begins(self, run: StageRun, again: bool) -> None:
        with self.lock:
            text = "report.again" if again else "report.checking"
            self._latest = self._texts(text, folder=run.folder / run.programs, stage=run.stage)
            self._latest_folder = run.folder
            if not self._in_place:
                print_note(self._line())
            self.redraw()

    def finished(self, folder: Path) -> None:
        self._done += 1
        if folder == self._latest_folder:
            self._latest = ""

    def redraw(self) -> None:
        if self._in_place:
            line = set_cell_size(self._line(), shutil.get_terminal_size().columns - 1).rstrip()
            click.echo(f"\r\x1b[K{line}", err=True, nl=False)

    def clear(self) -> None:
        if self._in_place:
            click.echo("\r\x1b[K", err=True, nl=False)

    def _line(self) -> str:
        return one_line(f"[{self._done}/{self._total}] {self._latest}")


def record(verdict: StepResult, texts: Texts) -> Mapping[str, object]:
    """Return the result of a check as JSON."""
    wrong = verdict.wrong
    return {
        "step": str(verdict.lesson),
        "passed": wrong is None,
        "mistake": headline(verdict, texts) or None,
        "expected": wrong.sight.expected if wrong and wrong.sight else None,
        "found": wrong.seen if wrong else None,
        "done": list(verdict.done),
        "programs": [
            {"name": output.program, "printed": list(output.lines), "exitCode": output.exit_code}
            for output in verdict.said
        ],
        "seed": verdict.seed,
        "seconds": round(verdict.seconds, 1),
    }
