"""A timetable that probably means other times keeps its times, and its warning has the spelling that was meant."""

import re
from datetime import datetime
from zoneinfo import ZoneInfo

import pytest

from common.features.schedules.mistakes import schedule_mistakes
from common.features.schedules.schedule import Timetable
from common.features.schedules.timing import parse_time, upcoming

LA, NY, MONDAY = "America/Los_Angeles", "America/New_York", "2027-01-04T09:00Z"


def shown(timetable: Timetable, zone: str, form: str) -> set[str]:
    times = upcoming(timetable.timing, parse_time("2027-01-01T00:00Z"), 200)
    return {datetime.fromtimestamp(time, ZoneInfo(zone)).strftime(form) for time in times}


@pytest.mark.parametrize(
    ("fields", "form", "kept", "meant"),
    [
        ({"every": "14d", "from": MONDAY}, "%a %R", {"Thu 00:00"}, {"Mon 09:00"}),
        ({"every": "1d", "timezone": LA}, "%R", {"16:00", "17:00"}, {"00:00"}),
        ({"every": "1d", "offset": "9h", "timezone": LA}, "%R", {"01:00", "02:00"}, {"09:00"}),
        ({"every": "7d", "from": MONDAY, "timezone": NY}, "%a %R", {"Wed 19:00", "Wed 20:00"}, {"Mon 04:00"}),
        ({"every": "1d", "from": MONDAY, "timezone": "Asia/Shanghai"}, "%R", {"08:00"}, {"17:00"}),
        ({"every": "2d", "timezone": "Asia/Shanghai"}, "%R", {"08:00"}, {"00:00"}),
        ({"cron": "0 9 * * *", "timezone": "EST"}, "%R", {"09:00", "10:00"}, {"09:00"}),
        ({"cron": "0 9 * * *", "timezone": "mst"}, "%R", {"09:00", "10:00"}, {"09:00"}),
        ({"cron": "0 9 1-7 * 0"}, "%w", set("0123456"), {"0"}),
        ({"cron": "*/40 * * * *"}, "%M", {"00", "40"}, {"00", "20", "40"}),
    ],
)
def test_the_advice_gives_the_meant_times(fields: dict[str, str], form: str, kept: set[str], meant: set[str]) -> None:
    written = Timetable.of(fields)
    (mistake,) = schedule_mistakes((), written)
    name, value = re.findall(r"`(\w+): (.+?)`", mistake.why)[0]
    removed = dict.fromkeys(("cron", "every", "offset") if mistake.why.endswith("instead") else ())
    advised = Timetable.of({**fields, **removed, name: value.strip("'")})

    assert (shown(written, advised.timezone, form), shown(advised, advised.timezone, form)) == (kept, meant)
    assert list(schedule_mistakes((), advised)) == []
    if "from" in fields:
        assert advised.timing.next(0) == parse_time(fields["from"])
