"""Finds the day that a workflow works on, if it has no date of its own. It reads no store.

For example, the workflow `nightly` has the step `pay`, whose job has `day: yesterday`. The scheduled run of Tuesday
and a manual run on Tuesday morning both pay Monday. So Monday identifies their work, and not their start.
"""

from collections.abc import Callable, Iterable, Iterator
from datetime import datetime, timedelta

from common.features.schedules.runs import SCHEDULED_AT
from common.features.schedules.schedule import Schedule
from common.features.schedules.timetable import load_zone
from common.features.stage5.jobs.parameter_values import RELATIVE_DAYS
from common.features.workflows.step_spec import WorkflowTaskSpec
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.runs import Revision

Lookup = Callable[[str], Revision | None]
"""Returns the newest revision of a job, or None if there is no such job."""
EACH_TIME = ""
"""Stands for the day of a step whose work differs at each scheduled time. It sorts before all dates."""


def step_day(lookup: Lookup, steps: Iterable[WorkflowTaskSpec], time: float, timezone: str) -> str:
    """Return the earliest date that these steps get for `today` or `yesterday`, in a run for this time.

    Returns '' if they get none, or if one of them has other work at each time, because it reads TASK_SCHEDULED_AT or
    has `repair: all` without such a date. `timezone` is that of the run's schedule, or ''.
    """
    # Each job is visited once, because many steps can lead to it.
    inner_days: dict[str, set[str]] = {}

    def days_of(tasks: Iterable[WorkflowTaskSpec]) -> Iterator[str]:
        for task in tasks:
            if _reads_time(task):
                yield EACH_TIME
            if not task.job or not (revision := lookup(task.job)):
                continue
            job = revision.job
            if task.job not in inner_days:
                # The empty entry ends a circle.
                inner_days[task.job] = set()
                inner_days[task.job] = set(days_of(job.workflow.tasks.values() if job.workflow else ()))
            days = inner_days[task.job].union(_own_days(job, task, time, timezone))
            if EACH_TIME in days or _reads_time(job.task) or (job.repair == "all" and not days):
                yield EACH_TIME
            elif job.repair != "last":
                yield from days

    return min(days_of(steps), default="")


def job_step_day(lookup: Lookup, job: Job, time: float, timezone: str = "") -> str:
    """Like `step_day`, for a run of this job."""
    return step_day(lookup, job.workflow.tasks.values(), time, timezone) if job.workflow else ""


def scheduled_step_day(lookup: Lookup, schedule: Schedule, time: float, timezone: str) -> str:
    """Like `step_day`, for a run of this schedule."""
    if schedule.workflow:
        return step_day(lookup, schedule.workflow.tasks.values(), time, timezone)
    revision = lookup(schedule.job) if schedule.job else None
    return job_step_day(lookup, revision.job, time, timezone) if revision else ""


def _reads_time(task: object) -> bool:
    """The same test as in stage5_ops/automation/open_work/scripts/work_rules.lua."""
    return any(SCHEDULED_AT in str(getattr(task, field, "")) for field in ("content", "args", "http"))


def _own_days(job: Job, step: WorkflowTaskSpec, time: float, timezone: str) -> Iterator[str]:
    """Yield the dates that `today` and `yesterday` become in the parameters of a step's job."""
    today = datetime.fromtimestamp(time, load_zone(job.timezone or timezone or job.schedule_zone).info).date()
    for name, parameter in job.params.items():
        value = step.params.get(name, parameter.default) if parameter.kind == "date" else None
        values = value if isinstance(value, list | tuple) else [value]
        yield from (str(today + timedelta(shift)) for word, shift in RELATIVE_DAYS.items() if word in values)
