"""Submission: the folder of one student. It finds the programs to run for each stage, and adds up the results."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from dts_tools.course.class_report.stage_run import StageResult, StageRun
from dts_tools.course.copies import copies_of
from dts_tools.course.course import STAGES, Lesson, lessons
from dts_tools.course.folder import COMMANDS, BadFolder, NoFolder, StudentFolder
from dts_tools.course.program_files import fingerprint, is_file, mentions
from dts_tools.course.student_result import StudentResult
from dts_tools.demo.engine.texts import load

MAC_METADATA = "__MACOSX"
"""A directory that macOS adds to each zip file."""
_NEW_SERVER = {2: "zookeeper", 3: "kafka"}
"""The server that the first step of a stage introduces."""

Check = Callable[[StageRun], StageResult]


class Submission:
    """One thread at a time may use it."""

    def __init__(self, folder: Path, stages: Sequence[int], language: str) -> None:
        self.folder = folder
        self._stages = stages
        self._language = language
        self._texts = load("dts_tools.course", language)
        self._work = _find_work(folder)
        self._runs = [run for stage in stages for run in self._runs_of(stage)]
        self._results: dict[StageRun, StageResult] = {}
        self._refused: set[Path] = set()
        """The directories whose programs could not start, because they are foreign or their build failed."""

    @property
    def versions(self) -> Sequence[Path]:
        """The directories with programs for the chosen stages: the copies, and the student's own."""
        return [*(copy.path for stage in self._stages for copy in copies_of(self._work, stage)), self._work]

    @property
    def has_programs(self) -> bool:
        """Whether there is anything to run."""
        return bool(self._runs)

    def check(self, check: Check) -> None:
        """Run each stage from its copies and from the folder itself, until one of them passes all steps."""
        seen = set()
        for run in self._runs:
            if not self._is_complete(run.stage) and (version := (run.stage, self._fingerprint(run))) not in seen:
                seen.add(version)
                result = check(run)
                if result.refused:
                    self._refused.add(self.folder / run.programs)
                elif not result.passed and self._lacks_client(run):
                    # It needs no second check, and this machine need not have the servers of a stage not yet begun.
                    result = StageResult(mistake=result.mistake)
                self._results[run] = result

    def doubtful(self) -> Sequence[StageRun]:
        """Return the runs that could give more points on an idle machine."""
        return [run for run, result in self._results.items() if not (result.certain or self._is_complete(run.stage))]

    def check_again(self, check: Check) -> None:
        """Continue each doubtful run from the step that has failed."""
        for run in self.doubtful():
            if not self._is_complete(run.stage):
                before = self._results[run].passed
                result = check(replace(run, skipped=len(before)))
                self._results[run] = replace(result, passed=[*before, *result.passed])

    def result(self) -> StudentResult:
        """Return the best result of each stage."""
        student = StudentResult(self.folder)
        rewritten = []
        for stage in self._stages:
            best = self._best(stage)
            student.passed += best.passed
            if self._was_rewritten(stage):
                rewritten.append(self._texts("report.rewritten", stage=stage))
            else:
                student.mistake = student.mistake or self._mistake(stage)
            if not self._is_complete(stage):
                student.at_end = True
                student.error = student.error or next((found.error for found in self._of(stage) if found.error), "")
            student.not_checked += self._only_claimed(stage, best.passed)
        student.mistake = " ".join([*rewritten, student.mistake]).strip()
        if student.at_end:
            student.mistake = self._problem() or student.mistake
        return student

    def _runs_of(self, stage: int) -> Iterator[StageRun]:
        for programs in (*(copy.path for copy in copies_of(self._work, stage)), self._work):
            with suppress(NoFolder, BadFolder):
                if _steps(stage)[0].step.roles <= StudentFolder(programs).commands().keys():
                    work = self._work.relative_to(self.folder)
                    yield StageRun(self.folder, work, programs.relative_to(self.folder), stage)

    def _of(self, stage: int) -> Sequence[StageResult]:
        return [result for run, result in self._results.items() if run.stage == stage]

    def _best(self, stage: int) -> StageResult:
        # Of equal results, that of the folder itself has the mistake that the student sees.
        return max(reversed(self._of(stage)), key=lambda result: len(result.passed), default=StageResult())

    def _mistake(self, stage: int) -> str:
        """Return why the stage has no more points. A better copy that was refused is the first reason."""
        best = self._best(stage)
        better = {copy.path for copy in copies_of(self._work, stage) if len(copy.steps) > len(best.passed)}
        for run, result in self._results.items():
            if self.folder / run.programs in better & self._refused:
                return result.mistake
        return best.mistake

    def _was_rewritten(self, stage: int) -> bool:
        """Return whether the student has passed steps of the stage and left it, and no program passes any of them."""
        was_refused = any(self.folder / run.programs in self._refused for run in self._results if run.stage == stage)
        if self._best(stage).passed or was_refused:
            return False
        return bool(self._only_claimed(stage, ())) and StudentFolder(self._work).has_left(stage)

    def _is_complete(self, stage: int) -> bool:
        return len(self._best(stage).passed) == len(_steps(stage))

    def _only_claimed(self, stage: int, passed: Sequence[str]) -> Sequence[str]:
        claimed = set(StudentFolder(self._work).passed())
        checked = set(passed)
        for copy in copies_of(self._work, stage):
            if copy.path in self._refused:
                claimed |= copy.steps
            else:
                checked |= copy.steps
        claimed -= checked
        return [str(lesson) for lesson in lessons(stage) if str(lesson) in claimed]

    def _problem(self) -> str:
        if is_file(self.folder):
            return self._texts("report.file")
        try:
            StudentFolder(self._work).commands()
        except NoFolder:
            return self._texts("report.none")
        except BadFolder as error:
            return str(error.translated(self._language))
        return ""

    def _fingerprint(self, run: StageRun) -> str:
        programs = self.folder / run.programs
        try:
            return fingerprint(programs, StudentFolder(programs).commands())
        except OSError, NoFolder, BadFolder:
            return str(programs)

    def _lacks_client(self, run: StageRun) -> bool:
        """Return whether these are the folder's own programs, and none of their files names the stage's new server."""
        if run.stage not in _NEW_SERVER or run.programs != run.work:
            return False
        try:
            return not mentions(self._work, StudentFolder(self._work).commands(), _NEW_SERVER[run.stage])
        except OSError, NoFolder, BadFolder:
            return False


def _steps(stage: int) -> Sequence[Lesson]:
    return [lesson for lesson in lessons(stage) if not lesson.step.answer]


def _find_work(folder: Path) -> Path:
    """Return the folder, or the only directory in it with a student's work, as unzipping often makes one."""
    with suppress(OSError):
        if not _has_work(folder):
            inside = [path for path in folder.iterdir() if path.name != MAC_METADATA and not path.is_symlink()]
            found = [path for path in inside if _has_work(path)]
            return found[0] if len(found) == 1 else folder
    return folder


def _has_work(folder: Path) -> bool:
    return is_file(folder / COMMANDS) or any(copies_of(folder, stage) for stage in STAGES)
