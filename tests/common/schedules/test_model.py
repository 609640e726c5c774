"""Compares cron expressions with a slow, simple implementation of Debian's rules, around all kinds of clock changes."""

import os
import random
from datetime import UTC, datetime, timedelta
from functools import cache
from zoneinfo import ZoneInfo

import pytest

from common.features.schedules.cron import Cron, Zone

ROUNDS = int(os.environ.get("MODEL_ROUNDS", "6"))
CHANGES = {
    "Europe/Berlin": ("2027-03-28", "2027-10-31"),
    "America/New_York": ("2027-03-14", "2027-11-07"),
    "America/Havana": ("2027-03-14", "2027-11-07"),
    "Australia/Lord_Howe": ("2027-04-04", "2027-10-03"),
    "Antarctica/Troll": ("2027-03-28", "2027-10-31"),
    "Asia/Beirut": ("2027-03-28", "2027-10-31"),
}
"""Days with clock changes: by an hour, half an hour and two hours; at midnight, and to the previous day."""
LOW, HIGH = (0, 0, 1, 1, 0), (59, 23, 31, 12, 6)


def matches(text: str, wall: datetime) -> bool:
    """Return whether the expression matches this local time."""
    fields = text.split()
    shown = (wall.minute, wall.hour, wall.day, wall.month, wall.isoweekday() % 7)
    found = [
        any(_has(part, *of) for part in field.split(",")) for field, *of in zip(fields, shown, LOW, HIGH, strict=True)
    ]
    days = found[2] and found[4] if "*" in (fields[2][0], fields[4][0]) else found[2] or found[4]
    return found[0] and found[1] and found[3] and days


@cache
def _has(part: str, value: int, low: int, high: int) -> bool:
    body, _, step = part.partition("/")
    if body != "*":
        first, _, last = body.partition("-")
        low, high = int(first), int(last or (high if step else first))
    return low <= value <= high and (value - low) % int(step or 1) == 0


def expected(text: str, zone: str, start: datetime, end: datetime) -> list[int]:
    """Return each minute of real time at which it runs."""
    real = any(field.startswith("*") for field in text.split()[:2])
    minute, found, at = timedelta(minutes=1), [], start
    shown = start.astimezone(ZoneInfo(zone)).replace(tzinfo=None) - minute
    while at < end:
        wall = at.astimezone(ZoneInfo(zone)).replace(tzinfo=None)
        # A fixed time runs once, when the clock first shows or skips it.
        walls = [wall] if real else [shown + number * minute for number in range(1, (wall - shown) // minute + 1)]
        if any(matches(text, one) for one in walls):
            found.append(int(at.timestamp()))
        shown, at = max(shown, wall), at + minute
    return found


def some_field(chance: random.Random, low: int, high: int) -> str:
    first = chance.randint(low, high)
    return chance.choice(
        [
            "*",
            f"*/{chance.randint(1, 7)}",
            str(first),
            f"{first}-{chance.randint(first, high)}",
            f"{first},{low}",
            f"{first}/3",
        ]
    )


@pytest.mark.parametrize("zone", CHANGES)
@pytest.mark.long
def test_the_times_match_the_simple_implementation(zone: str) -> None:
    chance = random.Random(f"{zone} {os.environ.get('DTS_SEED', '')}")
    for _ in range(ROUNDS):
        day = some_field(chance, 1, 28) if chance.random() < 0.3 else "*"
        weekday = some_field(chance, 0, 6) if chance.random() < 0.3 else "*"
        text = f"{some_field(chance, 0, 59)} {some_field(chance, 0, 4)} {day} * {weekday}"
        for changed in CHANGES[zone]:
            start = datetime.fromisoformat(changed).replace(tzinfo=UTC) - timedelta(hours=20)
            end = start + timedelta(hours=48)
            found = []
            for time in Cron(text, Zone(zone)).times(int(start.timestamp()) - 1):
                if time >= end.timestamp():
                    break
                found.append(time)
            assert found == expected(text, zone, start, end), f"{text!r} in {zone} around {changed}"
