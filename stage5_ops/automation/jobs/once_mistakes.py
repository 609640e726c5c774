"""Finds a schedule whose job would skip all its runs after the first, because of `once`."""

from collections.abc import Iterator, Mapping

from common.features.admission.mistake import Mistake, Path
from common.features.schedules.timetable import Timetable
from common.features.stage5.jobs.periods import shift_of
from common.text.phrases import phrase
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.open_work.rules.periods import items_of


def once_mistakes(path: Path, job: Job, timetable: Timetable, given: Mapping[str, object]) -> Iterator[Mistake]:
    """Yield that mistake at `path`, for a schedule that gives the job these values."""
    dates = {name: parameter.default for name, parameter in job.params.items() if parameter.period_type}
    moving = [name for name, default in dates.items() if any(map(shift_of, items_of(given.get(name, default))))]
    if not job.once or set(moving).intersection(job.once):
        return
    if moving:
        english = "`once` lacks the schedule's date {}, so every day after the first is skipped. Write `once: [{}]`"
        yield Mistake(path, path[-1], phrase("work.once-date", english, moving[0], ", ".join([moving[0], *job.once])))
    # A schedule with an end may be meant to try until one run succeeds.
    elif not timetable.end:
        english = (
            "`once` names no date that the schedule moves, so it succeeds only once and then skips every run. "
            "Add a parameter with `type: date` and `today` or `yesterday` to `once`"
        )
        yield Mistake(path, path[-1], phrase("work.once-only", english))
