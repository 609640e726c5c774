"""The fields of schedules: their meaning, and errors."""

from typing import Any

import pytest

from common.domain.errors import InvalidSchedule
from common.features.schedules.schedule import Schedule
from common.features.schedules.timing import format_time, parse_time, upcoming

TASK = {"content": "true"}
REFUSED: list[tuple[dict[str, Any], str]] = [
    ({}, "either `cron`"),
    ({"cron": "0 0 * * *", "every": "5m"}, "either `cron`"),
    ({"cron": []}, "1 to 20"),
    ({"cron": ["0 0 * * *"] * 21}, "1 to 20"),
    ({"cron": "CRON_TZ=Europe/Berlin 0 0 * * *", "timezone": "UTC"}, "use only one"),
    ({"cron": ["TZ=Asia/Tokyo 0 0 * * *", "TZ=UTC 0 0 * * *"]}, "use only one"),
    ({"cron": "0 0 * * *", "timezone": "Europe/Berln"}, "like Europe/Berlin"),
    ({"cron": "0 0 * * *", "timezone": "../etc/passwd"}, "like Europe/Berlin"),
    ({"cron": "0 0 * * *", "offset": "5m"}, "only be used with `every`"),
    ({"every": "0s"}, "at least 1s"),
    ({"every": "1:30"}, "90s, 15m, 1h30m, 1d"),
    ({"every": 5}, "'5' is not a duration: write a number and s, m, h or d"),
    ({"every": "1h", "except": ["24.12.2027"]}, "2027-12-24"),
    ({"every": "1h", "except": ["2028-01-02/2027-12-24"]}, "ends before it begins"),
    ({"every": "1h", "except": [f"2027-01-{day:02}" for day in range(1, 31)] * 14}, "400"),
    ({"every": "1h", "from": "2028-01-01T00:00Z", "until": "2027-01-01T00:00Z"}, "before `from`"),
    ({"every": "1h", "until": "tomorrow"}, "2026-11-07T03:00:00Z"),
    ({"every": "1h", "until": "08.01.2027"}, "until: '08.01.2027' is neither a date like 2026-11-07"),
    ({"every": "1h", "until": "2027-01-08", "timezone": "Europe/Berln"}, "like Europe/Berlin"),
    ({"every": "1h", "paused": "maybe"}, "paused"),
    ({"every": "1h", "jitter": -1}, "jitter"),
    ({"every": "1h", "overlap": "cancel"}, "'replace'"),
    ({"every": "1h", "crn": "0 0 * * *"}, "did you mean 'cron'?"),
    ({"every": "1h", "task": {"content": "true", "timout": 3}}, "did you mean 'timeout'?"),
    ({"every": "1h", "task": {"content": "true", "delay": 3}}, "jitter"),
    ({"every": "1h", "task": {"content": "true", "startBy": "2027-01-01T00:00Z"}}, "startWithin"),
    ({"every": "1h", "task": {"content": "true", "taskId": "a"}}, "its own id"),
    ({"every": "1h", "task": {"content": "true", "startWithin": 30}, "jitter": 60}, "startWithin"),
    ({"every": "1h", "task": {}}, "task.content"),
]


@pytest.mark.parametrize(("said", "hint"), REFUSED, ids=range(len(REFUSED)))
def test_an_invalid_schedule_is_refused_with_advice(said: dict[str, Any], hint: str) -> None:
    with pytest.raises(InvalidSchedule) as refused:
        Schedule.of({"task": TASK} | said)
    assert hint in str(refused.value)


@pytest.mark.parametrize(
    ("bounds", "days"),
    [
        ({"from": "2027-01-07", "until": "2027-01-08"}, ["01-07", "01-08"]),
        ({"from": "2027-01-08", "until": "2027-01-08"}, ["01-08"]),
        ({"from": "2027-01-06 23:45", "until": "2027-01-08T23:00"}, ["01-07"]),
        ({"from": "2027-01-07", "until": "2027-01-08T00:00Z"}, ["01-07"]),
    ],
)
@pytest.mark.parametrize("zone", ["Asia/Shanghai", "Europe/Berlin"])
def test_from_and_until_are_in_the_zone_of_the_schedule(bounds: dict[str, str], days: list[str], zone: str) -> None:
    schedule = Schedule.of({"cron": "30 23 * * *", "timezone": zone, "task": TASK} | bounds)
    times = upcoming(schedule.timing, parse_time("2027-01-01T00:00:00Z"), 5)
    assert [format_time(time)[5:10] for time in times] == days
    assert Schedule.of(schedule.document()).document() == schedule.document()


def test_a_day_uses_the_zone_in_the_expression() -> None:
    schedule = Schedule.of({"cron": "CRON_TZ=America/New_York 0 9 * * *", "until": "2027-01-08", "task": TASK})
    assert schedule.end == "2027-01-09T04:59:59.000Z"


PLAIN = Schedule.of({"every": "1h", "task": {"content": "echo é", "retries": 2}}).document()


@pytest.mark.parametrize(
    "body",
    [
        b'{"every":"1h","timezone":null,"jitter":0.0,"task":{"content":"echo \xc3\xa9","retries":2.0}}',
        b'\xef\xbb\xbf{"every":"1h","task":{"content":"echo \xc3\xa9","type":"shell","env":null,"retries":2}}\r\n',
    ],
)
def test_a_body_is_parsed_like_that_of_a_task(body: bytes) -> None:
    assert Schedule.parse(body).document() == PLAIN
    with pytest.raises(InvalidSchedule, match="not JSON: the schedule is not UTF-8 but UTF-16"):
        Schedule.parse(body.decode("utf-8-sig").encode("utf-16"))


def times(fields: dict[str, Any], after: str, count: int) -> list[str]:
    timing = Schedule.of({"task": TASK} | fields).timing
    return [format_time(time)[:16] for time in upcoming(timing, parse_time(after), count)]


def test_equal_times_of_several_expressions_are_one_run() -> None:
    fields = {"cron": ["0 9 * * *", "0 9 * * MON", "0 12 4 * *"]}
    found = times(fields, "2027-01-04T00:00Z", 3)
    assert found == ["2027-01-04T09:00", "2027-01-04T12:00", "2027-01-05T09:00"]


def test_the_time_zone_can_precede_the_expression() -> None:
    fields = {"cron": "CRON_TZ=Europe/Berlin 30 2 * * *", "task": TASK}
    assert (
        Schedule.of(fields).digest()
        == Schedule.of(fields | {"cron": "30 2 * * *", "timezone": "Europe/Berlin"}).digest()
    )


def test_excluded_days_are_in_the_schedules_time_zone() -> None:
    fields = {"cron": "0 1 * * *", "timezone": "Asia/Tokyo", "except": ["2027-01-02", "2027-01-04/2027-01-06"]}
    assert times(fields, "2026-12-31T12:00Z", 3) == ["2026-12-31T16:00", "2027-01-02T16:00", "2027-01-06T16:00"]


def test_a_century_of_excluded_minutes_takes_no_time() -> None:
    assert times({"cron": "* * * * *", "except": ["2027-01-01/2126-12-31"]}, "2027-01-01T00:00Z", 1) == [
        "2127-01-01T00:00"
    ]


def test_the_first_and_the_last_time_are_included() -> None:
    fields = {"every": "1h", "from": "2027-01-01T03:00Z", "until": "2027-01-01T04:00Z"}
    assert times(fields, "2026-01-01T00:00Z", 5) == ["2027-01-01T03:00", "2027-01-01T04:00"]
