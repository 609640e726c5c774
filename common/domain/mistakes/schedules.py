"""Finds fields of schedules that do nothing, or give other times than were meant. Internal."""

from collections.abc import Iterator

from common.domain.mistakes.mistake import Mistake, Path
from common.domain.schedules.cron_syntax import dialect_warning
from common.domain.schedules.schedule import Timetable


def schedule_mistakes(path: Path, schedule: Timetable) -> Iterator[Mistake]:
    """Yield the mistakes of a schedule, of a job's `schedule` at `path`, or of a bare timetable."""
    for text in schedule.expressions:
        if warning := dialect_warning(text):
            yield Mistake((*path, "cron"), text, warning)
