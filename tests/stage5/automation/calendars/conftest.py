"""A store with the calendar `cn`, and a leader with a clock that the test sets."""

from typing import Any

import pytest

from common.features.schedules.schedule import Schedule
from common.features.schedules.timing import parse_time
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from stage5_ops.automation.calendars.operations import StoreCalendars
from tests.common.schedules.conftest import ScheduleHarness, harness

__all__ = ["harness"]

CHINA: dict[str, Any] = {
    "holidays": {"2027-10-01/2027-10-07": "National Day"},
    "workdays": ["2027-09-26", "2027-10-09"],
    "validUntil": "2027-12-31",
}
"""1 October 2027 is a Friday. People work on Sunday, 26 September, and on Saturday, 9 October."""
DAILY = {"cron": "0 9 * * *", "calendar": "cn", "overlap": "allow", "task": {"content": "true"}}


class System:
    """The time is 2027-09-24T00:00Z, a Friday. Each test ends with the history check of its schedules."""

    def __init__(self, harness: ScheduleHarness) -> None:
        self.leader, self.store, self.service = harness, harness.store, harness.service
        self.calendars = StoreCalendars.on(self.service)
        self.at("09-24T00:00")
        self.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 10**8)
        self.put_calendar()

    def at(self, time: str) -> None:
        """Set the time, without a scan."""
        self.leader.now = float(parse_time(f"2027-{time}Z"))

    def scan(self, *times: str) -> None:
        for time in times:
            self.at(time)
            self.leader.all_due()

    def put_calendar(self, **fields: Any) -> None:
        assert self.calendars.put_calendar("cn", CHINA | fields, "ann").answer.done

    def put_schedule(self, schedule_id: str = "job", **fields: Any) -> None:
        assert self.service.put_schedule(schedule_id, Schedule.of(DAILY | fields), "ann").answer.done

    def schedule(self, schedule_id: str = "job") -> dict[str, Any]:
        found = self.service.schedule(schedule_id)
        assert found
        return found

    def outcomes(self, schedule_id: str = "job") -> list[str]:
        """Return each outcome like `fired 09-24T09:00`."""
        history = self.store.schedule_history(schedule_id)
        return [f"{one['outcome']} {one['time'][5:16]}" for one in history if "outcome" in one]


@pytest.fixture
def system(harness: ScheduleHarness) -> System:
    return System(harness)
