"""Checks the five fields of a cron expression. Errors say what to write instead."""

import re
from dataclasses import dataclass

from common.text.phrases import Phrase, phrase

DAYS = ("SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT")
MONTHS = ("JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC")
_RANDOM = re.compile(r"(?:H|H\(([0-9]{1,2})-([0-9]{1,2})\)|([0-9]{0,2})~([0-9]{0,2}))(?:/([0-9]{1,2}))?")
"""A value that Jenkins or OpenBSD chooses: H, H(0-29) or 0~29, with an optional step."""


@dataclass(frozen=True)
class CronField:
    """One of the five fields: its range of values, and names for them."""

    name: str
    low: int
    high: int
    names: tuple[str, ...] = ()

    def number(self, word: str) -> int:
        """Convert a number or name to a value. Raises ValueError."""
        if word in self.names:
            return self.names.index(word) + self.low
        if not re.fullmatch(r"[0-9]{1,4}", word):
            known = f" or {self.names[0]} to {self.names[-1]}" if self.names else ""
            raise ValueError(
                Phrase(
                    f"{word!r} is not a {self.name}: write {self.low} to {self.high}{known}",
                    "cron.word",
                    word,
                    self.name,
                    self.low,
                    self.high,
                )
            )
        value = int(word)
        if not self.low <= value <= self.high:
            raise ValueError(
                Phrase(
                    f"{value} is not a {self.name}: it goes from {self.low} to {self.high}",
                    "cron.range",
                    value,
                    self.name,
                    self.low,
                    self.high,
                )
            )
        return value

    def values(self, word: str) -> list[int]:
        """Return the values of a list of ranges with steps. A range like 22-2 wraps around. Raises ValueError."""
        found: list[int] = []
        for term in word.split(","):
            body, slash, step = term.partition("/")
            first, dash, last = body.partition("-")
            low = self.low if body == "*" else self.number(first)
            high = self.high if slash or body == "*" else low
            if dash:
                high = self.number(last)
            if slash:
                _check_step(self, step)
            cycle = len(self.names) or self.high - self.low + 1
            if high < low:
                high += cycle
            found += [(value - self.low) % cycle + self.low for value in range(low, high + 1, int(step or 1))]
        return list(dict.fromkeys(found))


FIELDS = (
    CronField(phrase("cron.minute", "minute"), 0, 59),
    CronField(phrase("cron.hour", "hour"), 0, 23),
    CronField(phrase("cron.day", "day of month"), 1, 31),
    CronField(phrase("cron.month", "month"), 1, 12, MONTHS),
    CronField(phrase("cron.weekday", "day of week"), 0, 7, DAYS),
)
_DAY, _WEEKDAY = FIELDS[2], FIELDS[4]


def normalize_fields(five: list[str]) -> str:
    """Return the fields with names replaced by numbers. Raises ValueError."""
    words = [word.upper() for word in five]
    _refuse_random_values(words)
    _refuse_long_interval(words)
    return " ".join(_field(field, word) for field, word in zip(FIELDS, words, strict=True))


def _field(field: CronField, word: str) -> str:
    if word == "?":
        if field not in (_DAY, _WEEKDAY):
            raise ValueError(
                Phrase(
                    f"'?' is for the two day fields only: write '*' as the {field.name}", "cron.question", field.name
                )
            )
        return "*"
    return ",".join(_term(field, term) for term in word.split(","))


def _term(field: CronField, term: str) -> str:
    if field is _DAY and (why := unsupported_day(term)):
        raise ValueError(why)
    body, slash, step = term.partition("/")
    if slash:
        _check_step(field, step)
    if body == "*" or (field is _DAY and term in ("L", "LW")):
        return term
    if field is _WEEKDAY and (found := re.fullmatch(r"(\w+?)(L|#[0-9]+)", term)):
        if found[2] not in ("L", "#1", "#2", "#3", "#4", "#5"):
            raise ValueError(
                Phrase(f"{term!r}: a month has at most five of each day of the week, write #1 to #5", "cron.nth", term)
            )
        return f"{field.number(found[1])}{found[2]}"
    first, dash, last = body.partition("-")
    low = field.number(first)
    if not dash:
        return f"{low}{slash}{step}"
    return f"{low}-{_range_end(field, term, low, last)}{slash}{step}"


def _range_end(field: CronField, term: str, low: int, last: str) -> int:
    high = field.number(last)
    if field is _WEEKDAY and high == 0 < low:
        # At the end of a range, Sunday is the last day of the week.
        high = 7
    if high < low:
        forwards = _forwards(field, term, low, high)
        raise ValueError(Phrase(f"the range {term} runs backwards: write `{forwards}`", "cron.backwards", forwards))
    return high


def _forwards(field: CronField, term: str, low: int, high: int) -> str:
    if field is _WEEKDAY:
        return ",".join(DAYS[day] for day in field.values(term))
    if "/" in term:
        return ",".join(map(str, field.values(term)))
    return f"{low}-{field.high},{field.low}-{high}"


def _check_step(field: CronField, step: str) -> None:
    values = field.high - field.low + 1
    if not re.fullmatch(r"[0-9]{1,4}", step) or int(step) == 0:
        raise ValueError(Phrase(f"'/{step}' is not a step: write a number from 1 on, like */5", "cron.step", step))
    if int(step) > values:
        raise ValueError(
            Phrase(
                f"'/{step}' is more than the {values} values of a {field.name}, so it would not mean every {step}: "
                "list the times, in several expressions if necessary",
                "cron.large-step",
                step,
                field.name,
            )
        )


def _refuse_long_interval(words: list[str]) -> None:
    """Refuse an interval that is too long for its field, if `every` can express it."""
    for index, unit in enumerate("mhd"):
        field = FIELDS[index]
        step = re.fullmatch(r"[*01]/([0-9]{1,4})", words[index])
        is_grid = all(map(str.isdecimal, words[:index])) and set(words[index + 1 :]) <= {"*", "?"}
        if step and is_grid and int(step[1]) > field.high - field.low + 1:
            spelling = f"`every: {step[1]}{unit}`"
            if minutes := sum(FIELDS[position].number(words[position]) * 60**position for position in range(index)):
                spelling += f", `offset: {minutes}m`"
            english = "'/{}' is too large a step for the {}. Instead of `cron`, write {}, which counts in UTC"
            raise ValueError(phrase("cron.long-interval", english, step[1], field.name, spelling))


def _refuse_random_values(words: list[str]) -> None:
    if not any(map(_RANDOM.fullmatch, words)):
        return
    fixed, widths = zip(*map(_earliest, FIELDS, words, strict=False), strict=True)
    normalize_fields(list(fixed))
    english = "cron has no 'H' or '~': write `cron: '{}'`, and `jitter: {}` to spread schedules over that many seconds"
    raise ValueError(phrase("cron.random", english, " ".join(fixed), 60 * widths[0]))


def _earliest(field: CronField, word: str) -> tuple[str, int]:
    """Return the earliest choice for a word like H/15, and the number of choices."""
    found = _RANDOM.fullmatch(word)
    if not found:
        return word, 1
    low = int(found[1] or found[3] or field.low)
    high = int(found[2] or found[4] or field.high)
    if not found[5]:
        return str(low), max(high - low + 1, 1)
    span = "*" if (low, high) == (field.low, field.high) else f"{low}-{high}"
    return f"{span}/{found[5]}", int(found[5])


def unsupported_day(term: str) -> str:
    """Return the error message for a day of the month that only Quartz has; '' for other text."""
    if re.fullmatch(r"[0-9]+W", term):
        english = (
            "{!r} (the nearest working day) is not supported, only LW. With a `calendar`, "
            "`onDayOff` moves the run of a day to the next or to the previous working day"
        )
        return phrase("cron.working-day", english, term)
    if re.match(r"L-", term):
        english = (
            "{!r} (days before the last one) is not supported, only L. With a `calendar`, "
            "a negative `workday` counts working days from the end of the month"
        )
        return phrase("cron.before-last", english, term)
    return ""
