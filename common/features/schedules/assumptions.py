"""Reports the defaults that a new definition gets, and warns if its other parts contradict UTC. Internal.

These functions need the definition as it was written, because `timezone: UTC` is not stored.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from common.domain.task import TaskSpec
from common.features.admission.mistake import Mistake, Path
from common.features.schedules.cron_syntax import normalize_cron
from common.features.schedules.schedule import Schedule, Timetable
from common.features.schedules.summary import timeouts_of
from common.features.workflows.function_names import tasks_by_path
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

    def mistakes(self) -> list[Mistake]:
        """Return a mistake if UTC is assumed, although a job or a variable has a different zone."""
        english = "is not set, so UTC is used, but {0} has {1}. Write `timezone: {1}`, or `timezone: UTC` to keep UTC"
        for source, zone in self.other_zones:
            if self.missing and any(zone_offsets(zone)):
                return [Mistake(self.missing, "", phrase("schedule.assumed-zone", english, source, zone))]
        return []

    def effective(self, following: Mapping[str, Any] | None = None) -> Effective:
        """Return the field `effective` of an answer. `following` is the next time, as documents have it."""
        # A client compares UTC with its own zone, unless there is a warning already.
        missing = "" if self.mistakes() else ".".join(self.missing)
        return {
            "timezone": self.timezone,
            "timeouts": self.timeouts,
            "next": following["local"] if following else None,
            "missingTimezone": missing or None,
        }


def schedule_assumptions(schedule: Schedule, job_zones: JobZones = lambda _: None) -> Assumptions:
    """Return the assumptions for a schedule that is not part of a job."""
    timeouts = timeouts_of(schedule.document())
    if schedule.given_zone() or not depends_on_zone(schedule):
        return Assumptions(schedule.timezone, timeouts, (), [])
    tasks = tasks_by_path(schedule.task, schedule.workflow).values()
    return Assumptions(schedule.timezone, timeouts, ("timezone",), [*named_zones(tasks, schedule.jobs, job_zones)])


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
