"""Finds a schedule whose job would skip all its runs after the first, because of `once`."""

from collections.abc import Iterator

from common.features.admission.mistake import Mistake, Path
from common.features.schedules.schedule import Schedule
from common.text.phrases import phrase
from stage5_ops.automation.jobs.model import Job, JobSchedule
from stage5_ops.automation.jobs.schedule_days import moving_dates


def once_mistakes(path: Path, job: Job, schedule: Schedule | JobSchedule) -> Iterator[Mistake]:
    """Yield that mistake at `path`. A schedule with an end may be meant to try until one run succeeds."""
    if job.once and not schedule.end and moving_dates(job, schedule.params).keys().isdisjoint(job.once):
        english = (
            "`once` names no date that the schedule moves, so it succeeds only once and then skips every run. "
            "Add a parameter with `type: date` and `today` or `yesterday` to `once`"
        )
        yield Mistake(path, path[-1], phrase("work.once-only", english))
