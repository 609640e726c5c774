"""Formatting of times and durations."""

import pytest

from common.text.timestamps import seconds_between
from dts_tools.cli.views.times import ago, format_duration


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (-1, "0 ms"),
        (0.0123, "12 ms"),
        (1, "1.0 s"),
        (59.94, "59.9 s"),
        (60, "1 min 0 s"),
        (125.9, "2 min 5 s"),
        (3600, "1 h 0 min"),
        (90_061, "1 d 1 h"),
    ],
)
def test_a_duration_has_one_or_two_units(seconds: float, text: str) -> None:
    assert format_duration(seconds) == text


def test_ago_also_formats_future_times() -> None:
    assert ago("1970-01-01T00:01:40.000Z", 102.5) == "2.5 s ago"
    assert ago("1970-01-01T00:01:40.000Z", 99.5) == "0 ms ago"
    assert ago("1970-01-01T00:01:40.000Z", 90) == "in 10.0 s"


def test_an_invalid_time_is_shown_unchanged() -> None:
    assert ago("yesterday", 5) == "yesterday"
    assert seconds_between("", "1970-01-01T00:00:00Z") is None
    assert seconds_between("1970-01-01T00:00:00Z", "1970-01-01T00:00:01.500Z") == 1.5
