"""Converts the cron expressions of Quartz, XXL-JOB and Spring, which begin with seconds."""

import re

from common.features.schedules.cron_fields import DAYS, FIELDS, CronField, normalize_fields
from common.text.phrases import phrase

SECOND = CronField(phrase("cron.second", "second"), 0, 59)
_HOUR = 3600
_ZONE_STEP = 900
"""The offsets of all time zones are multiples of this, so an interval that divides it has the same times in all."""


def from_quartz(text: str) -> dict[str, str]:
    """Return the fields of a schedule with exactly the same times: `cron`, or `every` and perhaps `offset`.

    The result is empty if there are no such fields, or if the expression is invalid. Day 1 is Sunday. Days with
    numbers are converted only beside a question mark: without one, the expression is from another tool.
    """
    words = text.upper().split()
    if len(words) < 6 or words[6:] not in ([], ["*"]):
        return {}
    five = words[1:6]
    cron = five_fields(five, sunday=1)
    if "?" not in five and cron != five_fields(five, sunday=0):
        return {}
    return _with_seconds(words[0], cron)


def from_spring(text: str) -> dict[str, str]:
    """Like `from_quartz`, for Spring's `@Scheduled`. There, day 1 is Monday, and an expression has no year."""
    words = text.upper().split()
    if len(words) != 6:
        return {}
    return _with_seconds(words[0], five_fields(words[1:], sunday=0))


def _with_seconds(word: str, cron: str) -> dict[str, str]:
    if not cron:
        return {}
    try:
        seconds = SECOND.values(word)
        return {"cron": cron} if seconds == [0] else _interval(seconds, cron.split())
    except ValueError:
        return {}


def five_fields(five: list[str], sunday: int) -> str:
    """Convert the fields after the seconds, in upper case. `sunday` is that day's number. Returns '' if impossible."""
    words = [word.replace("?", "*") if index in (2, 4) else word for index, word in enumerate(five)]
    if "*" not in (words[2], words[4]):
        # Tools disagree about whether a day must match both fields.
        return ""
    try:
        converted = [*map(_forwards, FIELDS, words[:4], strict=False), _named_days(words[4], sunday)]
        normalize_fields(converted)
    except ValueError:
        return ""
    return " ".join(converted)


def _forwards(field: CronField, word: str) -> str:
    """List the values of a field that has a range like 22-2, which cron refuses."""
    if any(field.number(first) > field.number(last) for first, last in re.findall(r"(\w+)-(\w+)", word)):
        return ",".join(map(str, field.values(word)))
    return word


def _named_days(word: str, sunday: int) -> str:
    field = CronField("day of week", sunday, 7, DAYS)
    if word == "L" and sunday:
        return "SAT"
    if "/" in word and not sunday:
        # Spring's week begins on Monday.
        word = word.replace("*", "1")
    named = re.sub(r"(?<![#0-9])[0-9]+", lambda day: DAYS[(field.number(day[0]) - sunday) % 7], word)
    if re.fullmatch(r"\*|MON-FRI|\w+(L|#[0-9])", named):
        return named
    return ",".join(DAYS[day - sunday] for day in field.values(word))


def _interval(seconds: list[int], five: list[str]) -> dict[str, str]:
    """Return `every` and `offset` if the times have equal distances around the clock."""
    for field, word in zip(FIELDS[1:], five[1:], strict=True):
        if set(field.values(word)) != set(field.values("*")):
            return {}
    times = sorted(60 * minute + second for minute in FIELDS[0].values(five[0]) for second in seconds)
    every = _HOUR // len(times)
    if _ZONE_STEP % every or times != list(range(times[0] % every, _HOUR, every)):
        return {}
    return {"every": f"{every}s", "offset": f"{times[0]}s"} if times[0] else {"every": f"{every}s"}
