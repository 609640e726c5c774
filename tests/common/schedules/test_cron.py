"""Cron expressions: their times, and errors that say what to write instead."""

from heapq import merge
from itertools import groupby, islice

import pytest

from common.features.schedules.cron import Cron, Zone
from common.features.schedules.cron_syntax import dialect_warning
from common.features.schedules.quartz import from_quartz
from common.features.schedules.timetable import Timetable
from common.features.schedules.timing import format_time, parse_time, upcoming

# Expression, time zone, start, and the next times (only a date for midnight), all in UTC.
CASES = """
30 2 * * *       America/New_York  2027-03-13T12:00  2027-03-14T07:00 2027-03-15T06:30
30 2 * * *       Europe/Berlin     2027-03-27T12:00  2027-03-28T01:00 2027-03-29T00:30
0 2 * * *        Europe/Berlin     2023-10-28T12:00  2023-10-29T00:00 2023-10-30T01:00
30 2 * * *       Europe/Berlin     2027-10-31T01:15  2027-11-01T01:30
0 * * * *        Europe/Riga       2021-10-30T22:30  2021-10-30T23:00 2021-10-31T00:00 2021-10-31T01:00 2021-10-31T02:00
*/30 2 * * *     Europe/Berlin     2027-03-27T12:00  2027-03-29T00:00
30 1-5 * * *     Europe/Riga       2021-03-27T23:45  2021-03-28T00:30 2021-03-28T01:00 2021-03-28T01:30
15 3 * * *       Europe/Riga       2021-10-30T12:00  2021-10-31T00:15 2021-11-01T01:15
0 2,3 * * *      Europe/Berlin     2027-03-27T12:00  2027-03-28T01:00 2027-03-29T00:00
0 */3 * * *      America/Havana    2027-03-14T02:30  2027-03-14T07:00 2027-03-14T10:00
0 20 * * *       Europe/Paris      2022-10-30T00:00  2022-10-30T19:00 2022-10-31T19:00
0 12 * * 0       Europe/Berlin     2022-03-24T11:00  2022-03-27T10:00
0 12 * * *       Asia/Kathmandu    2027-01-01T00:00  2027-01-01T06:15
0 0 */10 * *     UTC               2021-02-21T00:00  2021-03-01T00:00
0 0 */2 * MON    UTC               2027-08-01T00:00  2027-08-09T00:00 2027-08-23T00:00
0 0 L * *        UTC               2028-01-31T12:00  2028-02-29T00:00
0 0 LW * *       UTC               2027-01-01T00:00  2027-01-29T00:00
0 0 * * FRI#2    UTC               2027-01-01T00:00  2027-01-08T00:00
0 0 * * 5L       UTC               2027-01-01T00:00  2027-01-29T00:00
0 0 * * SAT-SUN  UTC               2027-01-01T00:00  2027-01-02T00:00 2027-01-03T00:00
0 0 ? * 7        UTC               2027-01-01T00:00  2027-01-03T00:00
0 0 13 * FRI     UTC               2027-01-01T00:00  2027-01-08T00:00 2027-01-13T00:00
5/15 * * * *     UTC               2027-01-01T00:50  2027-01-01T01:05
*/45 * * * *     UTC               2027-01-01T00:45  2027-01-01T01:00 2027-01-01T01:45
0 0 29 feb */7   UTC               2027-01-01T00:00  2032-02-29T00:00 2060-02-29T00:00
@hourly          UTC               2027-01-01T00:50  2027-01-01T01:00
@weekly          UTC               2027-01-01T00:50  2027-01-03T00:00
@yearly          Asia/Tokyo        2027-01-01T00:50  2027-12-31T15:00
"""

HINTS = {
    "0 0 30 2 *": "no month has such a day",
    "60 * * * *": "it goes from 0 to 59",
    "H 2 * * *": "jitter",
    "0~30 2 * * *": "jitter",
    "0 30 2 * * *": "five fields",
    "0 30 2 * * * 2027": "write `30 2 * * *`; limit the years with `from` and `until`",
    "0 0 12 * * ?": "if the first is seconds, write `0 12 * * *`",
    "*/10 * * * * * *": "write `every: 10s`",
    "*/10 * * * * *": "`every: 10s` instead of `cron`; if the last is a year, write `*/10 * * * *`",
    "0 12 ? * MON-FRI *": "if the last is a year, write `0 12 * * MON-FRI`",
    "0 0 12 ? * 2": "`0 12 * * MON` (from Quartz or XXL-JOB, where 1 is Sunday) or `0 12 * * TUE` (from Spring)",
    "0 */5 * * * ?": "`*/5 * * * *`; in YAML, put the expression in quotes",
    "0 0 12 15W * ?": "nearest working day",
    "*/90 9-17 * * *": "list the times",
    "0, 30 * * * *": "blanks within a field",
    "0 3 * * * root /opt/backup --all": "a user or a command",
    "@daily 3 * * *": "remove what follows",
    "30 2 * *": "five fields",
    "0 0 15W * *": "LW",
    "0 0 L-3 * *": "only L",
    "@reboot": "dts submit",
    "@every 5m": "every: 5m",
    "@noon": "@daily",
    "0 0 * * FRI-MON": "FRI,SAT,SUN,MON",
    "0 22-2 * * *": "22-23,0-2",
    "*/90 * * * *": "every: 90m",
    "*/0 * * * *": "*/5",
    "? 2 * * *": "'*'",
    "0 0 * * FRI#6": "#1 to #5",
    "0 0 * * MOON": "SUN to SAT",
    "0 0 * 13 *": "1 to 12",
    "1,,2 * * * *": "0 to 59",
    "*" * 2000: "1,000",
}


@pytest.mark.parametrize("case", CASES.strip().splitlines(), ids=lambda case: "-".join(case.split()[:7]))
def test_an_expression_runs_when_debians_cron_would(case: str) -> None:
    text, zone, after, *expected = (part.strip() for part in case.replace("  ", "\t").split("\t") if part.strip())
    found = islice(Cron(text, Zone(zone)).times(parse_time(f"{after}Z")), len(expected[0].split()))
    assert [format_time(time).removesuffix(":00Z") for time in found] == expected[0].split()


@pytest.mark.parametrize("text", HINTS)
def test_an_invalid_expression_is_refused_with_advice(text: str) -> None:
    with pytest.raises(ValueError) as refused:  # noqa: PT011  the hint is compared below
        Cron(text, Zone("UTC"))
    assert HINTS[text] in str(refused.value)


@pytest.mark.parametrize(
    ("quartz", "fields"),
    [
        ("0 15 10 ? * 2-6 *", {"cron": "15 10 * * MON-FRI"}),
        ("0 0 9 ? * 6#3", {"cron": "0 9 * * FRI#3"}),
        ("0 0 9 ? * 2/3", {"cron": "0 9 * * MON,THU"}),
        ("0 0 9 ? nov-feb 7-1", {"cron": "0 9 * 11,12,1,2 SAT,SUN"}),
        ("0 0 9 ? * L", {"cron": "0 9 * * SAT"}),
        ("0,30 * * 1/1 * ?", {"every": "30s"}),
        ("10 0/5 * * * ?", {"every": "300s", "offset": "10s"}),
        # Some zones are half an hour from UTC, in which `every` counts.
        ("10 0 * * * ?", {}),
        ("0/30 * 9-17 ? * MON-FRI", {}),
        ("0/30 * * L * ?", {}),
        ("0/45 * * * * ?", {}),
        ("0 0 9 * * ? 2027", {}),
        ("0 0 9 * * 2", {}),
        ("0 0 9 13 * FRI", {}),
        ("0 0 9 ? * 0", {}),
        ("0 9 * * *", {}),
    ],
)
def test_an_expression_of_quartz_is_converted_exactly_or_not_at_all(quartz: str, fields: dict[str, str]) -> None:
    assert from_quartz(quartz) == fields


def test_numbered_days_in_the_syntax_of_quartz_get_a_warning() -> None:
    assert all("Sunday in Quartz" in dialect_warning(text) for text in ("0 9 ? * 2", "0 9 * * 6L", "0 9 * * 6#3"))
    assert not any(
        dialect_warning(text) for text in ("0 9 * * 2", "0 9 ? * MON", "0 9 * * FRI#3", "0 9 1 * ?", "@daily")
    )


@pytest.mark.parametrize("zone", ["Europe/Berlin", "America/Santiago", "Australia/Lord_Howe", "Pacific/Apia"])
@pytest.mark.parametrize("time", ["30 2", "*/30 2", "30 23", "0 0"])
def test_skipping_days_without_runs_loses_none_at_a_change_of_the_clock(zone: str, time: str) -> None:
    start = parse_time("2011-01-01T00:00:00Z")
    weekly = [Cron(f"{time} * * {day}", Zone(zone)).times(start) for day in range(7)]
    together = (at for at, _ in groupby(merge(*weekly)))
    assert list(islice(together, 400)) == list(islice(Cron(f"{time} * * *", Zone(zone)).times(start), 400))


def test_an_interval_counts_from_1970() -> None:
    after = parse_time("2027-01-01T00:00Z")
    for every, offset, expected in (
        ("90s", "0s", ["00:01:30", "00:03:00"]),
        ("7h", "0s", ["04:00:00", "11:00:00"]),
        ("7h", "30m", ["04:30:00", "11:30:00"]),
    ):
        timetable = Timetable.of({"every": every, "offset": offset})
        assert [format_time(time)[11:19] for time in upcoming(timetable.timing, after, 2)] == expected
