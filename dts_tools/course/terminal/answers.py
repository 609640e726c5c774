"""Checks a person's answer to step 5.1, for which `dts learn` waits in another terminal."""

from collections.abc import Sequence

from dts_tools.course.course import Lesson
from dts_tools.course.grading import StepResult
from dts_tools.course.stage5.broken import NoPendingQuestion
from dts_tools.course.student_programs import CheckFailed
from dts_tools.course.terminal.page import StepPage, headline
from dts_tools.output.console import page_console
from dts_tools.output.exit_codes import ExitCode


def answer(lesson: Lesson, words: Sequence[str], language: str) -> ExitCode:
    """Print whether the answer is right, or a clue. Raises NoPendingQuestion if no check of this step is waiting."""
    page, texts = StepPage(page_console(), lesson, language), lesson.texts(language)
    try:
        if lesson.step.answer:
            lesson.step.answer(words)
    except NoPendingQuestion:
        raise NoPendingQuestion(texts("usage.answer", number=lesson)) from None
    except CheckFailed as wrong:
        page.prose(headline(StepResult(lesson, 0, 0.0, wrong), texts), sign=("✗ ", "bold red"), style="red")
        return ExitCode.FAILED
    page.prose(texts("step.right"), sign=("✓ ", "bold green"))
    return ExitCode.OK
