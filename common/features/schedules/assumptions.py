"""Reports the defaults that a new definition gets, and warns if its other parts contradict them.

These functions need the definition as it was written, because `timezone: UTC` and `timeout: 1h` are not stored.
"""

import math
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from common.domain.task import TaskSpec
from common.domain.task_limits import DEFAULT_TIMEOUT
from common.features.admission.mistake import Mistake, Path
from common.features.admission.time_mistakes import timeout_for
from common.features.schedules.cron_syntax import normalize_cron
from common.features.schedules.schedule import Schedule
from common.features.schedules.summary import timeouts_of
from common.features.schedules.timetable import Timetable
from common.features.stage5.fields import shortest
from common.features.workflows.function_names import tasks_by_path
from common.features.workflows.workflow import Workflow
from common.text.durations import duration_text
from common.text.phrases import phrase
from dts_client.apply_types import Effective
from dts_client.local_zone import zone_offsets

JobZones = Callable[[str], str | None]
"""Returns the time zone of the job with an id, or None."""
_ALL_DAY = re.compile(r"\S+ (?:\*|0-23)(?:/\d+)? \* \* \*")


@dataclass(frozen=True, slots=True)
class Assumptions:
    """The time zone and the time limits of a job or schedule."""

    timezone: str | None
    timeouts: dict[str, float]
    missing: Path
    """The field for the time zone, if it is not set although it matters; otherwise empty."""
    other_zones: list[tuple[str, str]]
    """Each job or variable that has a time zone, and that zone."""
    timeout_mistakes: list[Mistake]
    """See `short_timeouts`."""

    def mistakes(self) -> list[Mistake]:
        """Return the defaults that other parts of the definition contradict."""
        return [*self._zone_mistakes(), *self.timeout_mistakes]

    def _zone_mistakes(self) -> list[Mistake]:
        """Return a mistake if UTC is assumed, although a job or a variable has a different zone."""
        english = "is not set, so UTC is used, but {0} has {1}. Write `timezone: {1}`, or `timezone: UTC` to keep UTC"
        for source, zone in self.other_zones:
            if self.missing and any(zone_offsets(zone)):
                return [Mistake(self.missing, "", phrase("schedule.assumed-zone", english, source, zone))]
        return []

    def effective(self, following: Mapping[str, Any] | None = None) -> Effective:
        """Return the field `effective` of an answer. `following` is the next time, as documents have it."""
        # A client compares UTC with its own zone, unless there is a warning already.
        missing = "" if self._zone_mistakes() else ".".join(self.missing)
        return {
            "timezone": self.timezone,
            "timeouts": self.timeouts,
            "next": following["local"] if following else None,
            "missingTimezone": missing or None,
        }


def schedule_assumptions(schedule: Schedule, job_zones: JobZones = lambda _: None) -> Assumptions:
    """Return the assumptions for a schedule that is not part of a job."""
    timeouts = timeouts_of(schedule.document())
    too_short = short_timeouts(schedule.task, schedule.workflow, schedule.late_after)
    if schedule.given_zone() or not depends_on_zone(schedule):
        return Assumptions(schedule.timezone, timeouts, (), [], too_short)
    tasks = tasks_by_path(schedule.task, schedule.workflow).values()
    other_zones = [*named_zones(tasks, schedule.jobs, job_zones)]
    return Assumptions(schedule.timezone, timeouts, ("timezone",), other_zones, too_short)


def short_timeouts(task: TaskSpec | None, workflow: Workflow | None, late_after: float | None) -> list[Mistake]:
    """Return a mistake if `lateAfter` expects a long run, but the default time limit would stop it sooner.

    `late_after` is that of the job or schedule. A workflow with one longer `timeout` has named its long step.
    """
    # A step that names a job has the time limits of that job.
    tasks = [step for step in tasks_by_path(task, workflow).values() if not getattr(step, "job", None)]
    if any(step.timeout > DEFAULT_TIMEOUT for step in tasks):
        return []
    of_run = shortest(late_after, workflow.late_after if workflow else None)
    spans = [shortest(of_run, step.late_after) or 0 for step in tasks if "timeout" not in step.model_fields_set]
    allowed = math.ceil(max(spans, default=0))
    if allowed <= DEFAULT_TIMEOUT:
        return []
    default = duration_text(DEFAULT_TIMEOUT)
    late = duration_text(allowed)
    needed = timeout_for(allowed)
    if workflow:
        english = (
            "a step without `timeout` is stopped after {0}, although `lateAfter` allows {1}. "
            "Give the long steps `timeout: {2}`, or each step `timeout: {0}` to keep that limit"
        )
        return [Mistake(("workflow", "tasks"), "", phrase("effect.late-steps", english, default, late, needed))]
    english = (
        "is not set, so the task is stopped after {0}, although `lateAfter` allows {1}. "
        "Write `timeout: {2}`, or `timeout: {0}` to keep that limit"
    )
    return [Mistake(("task", "timeout"), "", phrase("effect.late-task", english, default, late, needed))]


def depends_on_zone(timetable: Timetable) -> bool:
    """Return whether it names hours or days. One that repeats all day long means the same in each zone."""
    all_day = all(_ALL_DAY.fullmatch(normalize_cron(text)) for text in timetable.expressions)
    return bool(timetable.calendar or timetable.excepted) or not all_day


def named_zones(tasks: Iterable[TaskSpec], jobs: Iterable[str], job_zones: JobZones) -> Iterator[tuple[str, str]]:
    """Yield each job and each variable of the tasks that has a time zone, with that zone."""
    for job_id in jobs:
        if zone := job_zones(job_id):
            yield phrase("schedule.zone-of-job", "the job {}", job_id), zone
    for task in tasks:
        for name in ("CRON_TZ", "TZ"):
            if isinstance(value := task.env.get(name), str):
                yield phrase("schedule.zone-of-variable", "the variable {}", name), value.lstrip(":")[:64]
