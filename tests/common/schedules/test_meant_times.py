"""A stored timetable with a mistake keeps its times, and the message has the spelling that was meant."""

import re
from datetime import datetime
from zoneinfo import ZoneInfo

import pytest
import yaml

from common.features.schedules.mistakes import schedule_mistakes
from common.features.schedules.timetable import Timetable
from common.features.schedules.timing import parse_time, upcoming
from dts_tools.crontab.parsing import parse_crontab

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


def advised_times(warning: str) -> list[list[int]]:
    """Return the first times of each `cron` that the warning spells out."""
    return [first_times(yaml.safe_load(line)) for line in re.findall("`(cron: .+?)`", warning)]


def first_times(fields: dict[str, object]) -> list[int]:
    return list(upcoming(Timetable.of(fields).timing, parse_time("2027-01-01T00:00Z"), 200))


@pytest.mark.parametrize(
    ("days", "weekdays", "has_spelling"),
    [
        ("1-7,15-21", "TUE", True),
        ("1-14", "mon-wed,7", True),
        ("29-31", "0", True),
        ("1-31", "SAT", True),
        ("13", "0-7", True),
        ("13", "FRI", False),
        ("2-8", "MON", False),
        ("L", "SUN", False),
        ("1-7", "FRIL", False),
    ],
)
def test_two_day_fields_get_the_spellings_for_both_and_for_either(days: str, weekdays: str, has_spelling: bool) -> None:
    written = {"cron": f"0 18 {days} * {weekdays}"}
    (mistake,) = schedule_mistakes((), Timetable.of(written))
    *both, either = advised_times(mistake.why)

    assert either == first_times(written)
    assert bool(both) == has_spelling
    for times in both:
        of_days, of_weekdays = (first_times({"cron": cron}) for cron in (f"0 18 {days} * *", f"0 18 * * {weekdays}"))
        expected = sorted(set(of_days) & set(of_weekdays))
        assert expected
        assert times[: len(expected)] == expected
    for line in re.findall("`(cron: .+?)`", mistake.why):
        assert list(schedule_mistakes((), Timetable.of(yaml.safe_load(line)))) == []


def test_the_advice_for_one_expression_keeps_the_others() -> None:
    written: dict[str, object] = {"cron": ["@monthly", "0 9 1-7 * MON"]}
    (mistake,) = schedule_mistakes((), Timetable.of(written))
    meant = first_times({"cron": ["@monthly", "0 9 * * MON#1"]})
    assert advised_times(mistake.why) == [meant, first_times(written)]


def test_the_advice_leaves_out_a_day_that_never_comes() -> None:
    written: dict[str, object] = {"cron": "0 9 30 FEB MON"}
    (mistake,) = schedule_mistakes((), Timetable.of(written))
    assert advised_times(mistake.why) == [first_times(written)]


def test_a_doubtful_weekday_does_not_hide_that_either_day_counts() -> None:
    dialect, days = schedule_mistakes((), Timetable.of({"cron": "0 9 L * 5"}))
    assert ("Quartz" in dialect.why, "either" in days.why) == (True, True)


@pytest.mark.parametrize("cron", ["0 9 13 * ?", "0 9 ? * FRI", "0 9 */2 * MON", "0 9 1-7 * */7", "@weekly"])
def test_an_expression_that_needs_both_day_fields_gets_no_warning(cron: str) -> None:
    assert list(schedule_mistakes((), Timetable.of({"cron": cron}))) == []


def test_a_crontab_is_not_advised_to_write_a_list() -> None:
    (entry,) = parse_crontab("0 0 13 * FRI /opt/report\n", "UTC")
    assert "either day field" in entry.message
    assert "cron: [" not in entry.message
