"""The documents of schedules, parts of which are cached."""

import json

from common.features.schedules.documents import schedule_document
from common.features.schedules.store import StoredSchedule

SPEC = json.dumps({"cron": "0 * * * *", "task": {"content": "true"}})
HOURLY = StoredSchedule({"scheduleId": "s", "spec": SPEC, "next": "1970-01-01T01:00:00Z"})


def test_the_next_times_follow_the_clock_in_both_directions() -> None:
    firsts = [schedule_document(HOURLY, now)["next"][0]["utc"][11:16] for now in (0, 3599, 3600, 3599)]
    assert firsts == ["01:00", "01:00", "02:00", "01:00"]


def test_changing_a_document_does_not_change_later_ones() -> None:
    first = schedule_document(HOURLY, 0)
    before = json.dumps(first)
    first["task"].clear()
    first["next"][0].clear()
    assert json.dumps(schedule_document(HOURLY, 0)) == before
