"""Formats the progress of a task as a bar with the time left."""

from dts_client.checkpoints import TaskProgress
from dts_tools.cli.views.times import MINUTE, format_duration
from dts_tools.output.console import Cell, one_line

WIDE, NARROW = 20, 8
"""The lengths of a bar: alone, and in a table."""
_SHORT_TEXT = 40


def progress_cell(progress: TaskProgress, now: float, *, short: bool = False) -> Cell:
    """Return a text like `██░░░░░░ 50/200 orders, 3 min 5 s left`. A pipe gets only the task's own value."""
    text = one_line(progress.text)
    if short and len(text) > _SHORT_TEXT:
        text = f"{text[: _SHORT_TEXT - 1]}…"
    if (fraction := progress.fraction) is not None:
        width = NARROW if short else WIDE
        text = f"{'█' * int(fraction * width):░<{width}} {text}"
    if left := progress.seconds_left_at(now):
        text += f", {left} s left" if left < MINUTE else f", {format_duration(left)} left"
    return Cell(text, plain=progress.text)
