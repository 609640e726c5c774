"""Importing iCalendar files. It is the year 2027."""

import sys
from io import BytesIO
from typing import Any

import pytest
from click.testing import CliRunner

from common.domain.errors import InvalidCalendar
from stage5_ops.automation.calendars.model import Calendar
from stage5_ops.automation.calendars.sources.ics import Selection, import_ics
from stage5_ops.automation.calendars.sources.ics_events import read_ics
from stage5_ops.automation.calendars.sources.imported import Imported, renewed
from stage5_ops.automation.calendars.sources.terminal import ask_about

pytestmark = pytest.mark.long


def ics(*events: str) -> str:
    """Return a file with these events. Spaces separate their lines, and ~ is a space."""
    body = " ".join(f"BEGIN:VEVENT {event} END:VEVENT" for event in events)
    lines = f"BEGIN:VCALENDAR VERSION:2.0 X-WR-TIMEZONE:Asia/Shanghai {body} END:VCALENDAR".split()
    return "".join(f"{line}\r\n" for line in lines).replace("~", " ")


def imported(text: str, **texts: Any) -> Imported:
    return import_ics(text, Selection(**{"days_off": ["*"]} | texts), Calendar.of({}), 2027)


MAY = "DTSTART;VALUE=DATE:20270503"
CHINESE = ics(
    "SUMMARY:国庆节（休） DTSTART:20271001 DTEND:20271008 DESCRIPTION:调休，9日上班 X-APPLE-SPECIAL-DAY:WORK-HOLIDAY",
    "SUMMARY:国庆节（班） DTSTART:20271009T090000 DTEND:20271009T180000 DESCRIPTION:放假调休，9日上班",
    "SUMMARY:秋分 DTSTART:20270923",
)


@pytest.mark.parametrize(
    ("event", "days"),
    [
        (MAY, "2027-05-03"),
        (f"{MAY} RRULE:", "2027-05-03"),
        (f"{MAY} DTEND: EXDATE;VALUE=DATE: RDATE:~ RECURRENCE-ID: EXRULE: SEQUENCE:x", "2027-05-03"),
        (f"{MAY} RRULE:FREQ=WEEKLY;UNTIL=20270510;COUNT=-1", "2027-05-03 2027-05-10"),
        ("DTSTART:20270503T000000Z DTEND:20270503T235959Z", "2027-05-03"),
        (f"{MAY} DTEND;VALUE=DATE:20270503", "2027-05-03"),
        (f"{MAY} DTEND;VALUE=DATE:20270504", "2027-05-03"),
        (f"{MAY} DTEND;VALUE=DATE:20270506", "2027-05-03/2027-05-05"),
        (f"{MAY} DURATION:P1W", "2027-05-03/2027-05-09"),
        (f"{MAY} DTSTAMP:wrong RDATE;VALUE=DATE:20270601,20270701", "2027-05-03 2027-06-01 2027-07-01"),
        (f"{MAY} RRULE:FREQ=YEARLY;UNTIL=20290503T000000Z EXDATE;VALUE=DATE:20280503", "2027-05-03 2029-05-03"),
        ("DTSTART:20001123 RRULE:FREQ=YEARLY;BYMONTH=11;BYDAY=4TH;UNTIL=20271125", "2026-11-26 2027-11-25"),
        ("DTSTART:20251231 DTEND:20260102 RRULE:FREQ=YEARLY;COUNT=2", "2026-01-01 2026-12-31/2027-01-01"),
        ("DTSTART;TZID=Europe/Berlin:20270328T000000 DTEND;TZID=Europe/Berlin:20270329T000000", "2027-03-28"),
        ("DTSTART:20270503T000000 DTEND:20270503T235900", "2027-05-03"),
        ("DTSTART:20270502T160000Z DTEND:20270503T160000Z", "2027-05-03"),
    ],
)
def test_an_event_gives_its_whole_days(event: str, days: str) -> None:
    assert imported(ics(event)).calendar.holidays == days.split()


def test_a_repetition_can_be_moved_or_cancelled() -> None:
    moved = "UID:a RECURRENCE-ID;VALUE=DATE:20280503 DTSTART:20280505"
    cancelled = "UID:a RECURRENCE-ID;VALUE=DATE:20290503 DTSTART:20290503 STATUS:CANCELLED"
    found = imported(ics(moved, f"UID:a {MAY} RRULE:FREQ=YEARLY;COUNT=3", cancelled))
    assert found.calendar.holidays == ["2027-05-03", "2028-05-05"]


TWICE = f"{MAY} RRULE:FREQ=WEEKLY;COUNT=2"
MOVED = "RECURRENCE-ID:20270510 DTSTART:20270512"


@pytest.mark.parametrize(
    ("versions", "days"),
    [
        ([f"{MAY} SEQUENCE:9", "DTSTART:20270505 SEQUENCE:10"], [5]),
        ([MAY, "DTSTART:20270505"], [3, 5]),
        ([TWICE, MOVED, f"{TWICE} SEQUENCE:1 STATUS:CANCELLED"], []),
        ([TWICE, f"{MOVED} RRULE:FREQ=WEEKLY"], [3, 12]),
        ([TWICE, MOVED, "RECURRENCE-ID;VALUE=DATE:20270510 DTSTART:20270514 SEQUENCE:1"], [3, 14]),
        ([f"{TWICE} SEQUENCE:1", MOVED], [3, 12]),
        ([f"{TWICE} EXDATE:20270510", MOVED], [3, 12]),
        ([f"{TWICE} SEQUENCE:1 EXDATE:20270510", MOVED], [3]),
        ([f"{MAY} SEQUENCE:1", MOVED], [3]),
        ([MOVED], [12]),
    ],
)
def test_only_the_newest_version_of_an_event_counts(versions: list[str], days: list[int]) -> None:
    for ordered in (versions, versions[::-1]):
        text = ics(*(f"UID:a {lines}" for lines in ordered), "DTSTART:20270525", "DTSTART:20270527 SEQUENCE:1")
        assert imported(text).calendar.holidays == [f"2027-05-{day:02}" for day in (*days, 25, 27)]


@pytest.mark.parametrize("header", ["X-A:b", "X-WR-TIMEZONE:UTC"])
@pytest.mark.parametrize(
    ("zone", "start", "end", "days"),
    [
        ("Asia/Shanghai", "0930T16", "1007T16", "2027-10-01/2027-10-07"),
        ("America/New_York", "0705T04", "0706T04", "2027-07-05"),
        ("Europe/London", "0326T00", "0329T23", "2027-03-26/2027-03-29"),
        ("UTC", "0930T16", "1007T16", "2027-10-01/2027-10-06"),
    ],
)
def test_days_that_are_written_in_utc_need_a_time_zone(header: str, zone: str, start: str, end: str, days: str) -> None:
    text = ics(f"SUMMARY:Break DTSTART:2027{start}0000Z DTEND:2027{end}0000Z", "DTSTART:20271224")
    text = text.replace("X-WR-TIMEZONE:Asia/Shanghai", header)
    with pytest.raises(InvalidCalendar, match=r"'Break'.*--timezone"):
        imported(text)
    assert imported(text, ignore=["Break"]).calendar.holidays == ["2027-12-24"]
    found = import_ics(text, Selection(["*"], timezone=zone), Calendar.of({}), 2027)
    assert list(found.calendar.holidays) == [days, "2027-12-24"]


def test_notes_name_parts_of_days_and_days_off_on_a_weekend() -> None:
    found = imported(ics("SUMMARY:Break DTSTART:20271222T120000 DTEND:20271224T000000", "SUMMARY:X DTSTART:20271218"))
    assert found.calendar.holidays == {"2027-12-18": "X", "2027-12-23": "Break"}
    assert ("weekend: 'X'" in found.notes[1], "left out: 2027-12-22 'Break'" in found.notes[2]) == (True, True)


def test_the_user_says_which_events_are_working_days() -> None:
    found = imported(CHINESE, days_off=["休"], working_days=["班"])
    assert found.calendar.holidays == {"2027-10-01/2027-10-07": "国庆节（休）"}
    assert found.calendar.workdays == {"2027-10-09": "国庆节（班）"}
    assert found.notes[0] == "these events are days off: '国庆节（休）'"
    assert found.notes[1].endswith("left out: '秋分'")
    assert imported(CHINESE, days_off=["*"], working_days=["班"], ignore=["秋分"]).calendar == found.calendar


def test_a_working_day_of_the_file_replaces_a_stored_holiday() -> None:
    found = imported(ics(f"SUMMARY:Open {MAY}"), days_off=["*"], working_days=["open"])
    assert renewed(Calendar.of({"holidays": ["2027-05-03/2027-05-04"]}), found).calendar.holidays == ["2027-05-04"]


@pytest.mark.parametrize("title", ["Предпраздничный день", "Jornada reducida", "Christmas"])
def test_no_event_is_a_day_off_unless_the_user_says_so(title: str) -> None:
    with pytest.raises(InvalidCalendar, match=f"--days-off TEXT.* The file has: '{title}'"):
        imported(ics(f"{MAY} SUMMARY:{title.replace(' ', '~')}"), days_off=[])


def test_a_person_sees_the_events_and_is_asked_until_the_answers_are_valid() -> None:
    with CliRunner().isolation(input="\n7\nsecond\n2\n2\n3\n") as (stdout, stderr, _):
        found = imported(CHINESE, days_off=[], ask=ask_about)
        printed, asked = stdout.getvalue(), stderr.getvalue().decode()
    assert found.calendar == imported(CHINESE, days_off=["休"], working_days=["班"]).calendar
    assert "1  秋分: Thu 2027-09-23" in asked
    assert "'2' is not among 1, 3" in asked
    assert "秋分".encode() not in printed


@pytest.mark.parametrize(("line_end", "encoding"), [(" \r\n", "utf-8"), ("\t\n", "utf-8"), ("\xa0\r\n", "utf-16")])
def test_blanks_at_line_ends_change_nothing(line_end: str, encoding: str) -> None:
    text = ics(f"{MAY} SUMMARY:May~|Day").replace("\r\n", line_end).replace("|", "\r\n ")
    assert imported(read_ics(BytesIO(text.encode(encoding)))).calendar.holidays == {"2027-05-03": "May Day"}


@pytest.mark.parametrize(
    ("texts", "error"),
    [
        ({"days_off": [], "working_days": ["班"]}, "needs --days-off"),
        ({"days_off": ["国庆"], "working_days": ["班"]}, "both select"),
        ({"days_off": ["*"], "working_days": ["补班"]}, "no event has the text '补班'"),
    ],
)
def test_an_unclear_selection_is_refused(texts: dict[str, list[str]], error: str) -> None:
    with pytest.raises(InvalidCalendar, match=error):
        imported(CHINESE, **texts)


@pytest.mark.parametrize(
    ("listed", "until"),
    [([], "2028-12-31"), (["DTSTART:20271001"], "2027-12-31"), (["DTSTART:20271224 DTEND:20280103"], "2028-01-02")],
)
def test_it_is_valid_as_long_as_the_file_lists_single_days(listed: list[str], until: str) -> None:
    assert imported(ics(f"{MAY} RRULE:FREQ=YEARLY", *listed)).calendar.valid_until == until


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("<html>", "not an iCalendar file"),
        (ics(MAY)[:-20], "incomplete"),
        (ics("DTSTART:20200101"), "no event from 2026"),
        (ics("DTSTART:20270503T090000"), "covers a whole day"),
        (ics(MAY, "SUMMARY:A"), "'A' can't be read: it needs exactly one DTSTART"),
        (ics(f"{MAY} DTEND:20270230"), "DTEND"),
        (ics(f"{MAY} DTEND:20270501"), "ends before"),
        (ics(f"{MAY} RRULE:FREQ=SECONDLY"), "FREQ"),
        (ics(f"{MAY} RRULE:FREQ=DAILY;INTERVAL=0"), "INTERVAL"),
        (ics(f"{MAY} RRULE:RSCALE=CHINESE;FREQ=YEARLY"), "RSCALE"),
    ],
)
def test_a_file_whose_days_are_unknown_is_refused(text: str, error: str) -> None:
    with pytest.raises(InvalidCalendar, match=error):
        imported(text)


def test_a_title_may_be_folded_within_a_character_and_becomes_one_line() -> None:
    data = ics(rf"{MAY} SUMMARY:Fête\,\nMai").encode("utf-8-sig").replace(b"\xc3", b"\xc3\r\n ")
    assert imported(read_ics(BytesIO(data))).calendar.holidays == {"2027-05-03": "Fête, Mai"}


def test_without_the_package_the_error_says_how_to_install_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "icalendar", None)
    with pytest.raises(InvalidCalendar, match=r"pip install 'dts-scheduler\[holidays\]'"):
        imported(ics(MAY))
