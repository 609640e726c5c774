"""Reports the defaults that a new definition gets.

These functions need the definition as it was written, because `timezone: UTC` is not stored.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from common.features.admission.mistake import Path
from common.features.schedules.cron_syntax import normalize_cron
from common.features.schedules.schedule import Schedule
from common.features.schedules.summary import timeouts_of
from common.features.schedules.timetable import Timetable
from dts_client.apply_types import Effective

_ALL_DAY = re.compile(r"\S+ (?:\*|0-23)(?:/\d+)? \* \* \*")


@dataclass(frozen=True, slots=True)
class Assumptions:
    """The time zone and the time limits of a job or schedule."""

    timezone: str | None
    timeouts: dict[str, float]
    missing: Path
    """The field for the time zone, if it is not set although it matters; otherwise empty."""

    def effective(self, following: Mapping[str, Any] | None = None) -> Effective:
        """Return the field `effective` of an answer. `following` is the next time, as documents have it."""
        return {
            "timezone": self.timezone,
            "timeouts": self.timeouts,
            "next": following["local"] if following else None,
            "missingTimezone": ".".join(self.missing) or None,
        }


def schedule_assumptions(schedule: Schedule) -> Assumptions:
    """Return the assumptions for a schedule that is not part of a job."""
    is_missing = depends_on_zone(schedule) and not schedule.given_zone()
    return Assumptions(schedule.timezone, timeouts_of(schedule.document()), ("timezone",) if is_missing else ())


def depends_on_zone(timetable: Timetable) -> bool:
    """Return whether it names hours or days. One that repeats all day long means the same in each zone."""
    all_day = all(_ALL_DAY.fullmatch(normalize_cron(text)) for text in timetable.expressions)
    return bool(timetable.calendar or timetable.excepted) or not all_day
