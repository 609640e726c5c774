"""Finds the pieces of work in a range like 2026-12-01..2026-12-31."""

from datetime import date, timedelta
from math import inf
from typing import NamedTuple, Self

from common.domain.errors import InvalidJob
from common.features.stage5.jobs.periods import start_of, type_of_label
from common.text.phrases import phrase
from stage5_ops.automation.open_work.owed.expected import Expected, ExpectedWork
from stage5_ops.automation.open_work.rules.periods import HOUR, moved, start_in_utc
from stage5_ops.automation.open_work.rules.rule import Rule

MOST_PIECES = 5000
"""How many days, and how many pieces of work, the range of one backfill may have."""
_YEARS = range(1971, 9999)
_DAY = timedelta(days=1)


class Range(NamedTuple):
    """Each end is an hour, a day or a month, and is included."""

    first: str
    last: str

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read `A..B`, or a single `A`. Raises InvalidJob."""
        first, dots, last = text.partition("..")
        found = cls(first, last if dots else first)
        if not all(type_of_label(end) and start_of(end).year in _YEARS for end in found):
            english = "days: {} is not a valid range. Write 2026-12-01..2026-12-31, 2026-12, or 2026-12-01T05:00Z"
            raise InvalidJob(phrase("backfills.range", english, repr(text[:60])))
        if start_of(found.first) >= start_of(moved(found.last, 1)):
            raise InvalidJob(
                phrase("backfills.reversed", "days: {} is later than {}; swap them", found.first, found.last)
            )
        return found

    @property
    def has_hours(self) -> bool:
        return "hour" in map(type_of_label, self)

    def days(self) -> list[date]:
        """Return the days on which its work can be. Raises InvalidJob if they are too many."""
        first = start_of(self.first).date()
        last = (start_of(moved(self.last, 1)) - timedelta(hours=1)).date()
        # An hour is in UTC, but its day is that of the job's time zone.
        first -= _DAY if type_of_label(self.first) == "hour" else timedelta()
        last += _DAY if type_of_label(self.last) == "hour" else timedelta()
        count = (last - first).days + 1
        if count > MOST_PIECES:
            raise _too_large()
        return [first + number * _DAY for number in range(count)]

    def includes(self, period: str) -> bool:
        """Return whether a period on one of its `days` is within its hours."""
        earliest = start_in_utc(self.first) if type_of_label(self.first) == "hour" else -inf
        end = start_in_utc(self.last) + HOUR if type_of_label(self.last) == "hour" else inf
        return earliest <= start_in_utc(period) < end


class Work(NamedTuple):
    """The work of a range, in the order of its periods."""

    pieces: list[Expected]
    days_without_work: int


def work_in(expected: ExpectedWork, rule: Rule, span: Range) -> Work:
    """Raises InvalidJob if the range does not fit the job or is too large, InvalidSchedule, and Unavailable."""
    if not rule.has_periods:
        english = (
            "the job {0} does not work on days, so it has none to backfill. Run it with `dts run {0}`, "
            "or make up for the times of a schedule with `dts schedule backfill`"
        )
        raise InvalidJob(phrase("backfills.no-days", english, rule.job_id))
    if span.has_hours and rule.period_type != "hour" and rule.unit != "time":
        english = "days: the job {} does not work on single hours; give days or months"
        raise InvalidJob(phrase("backfills.no-hours", english, rule.job_id))
    if rule.period_type == "month":
        # A day stands for its month.
        span = Range(span.first[:7], span.last[:7])
    pieces = []
    empty_days = 0
    for day in span.days():
        of_day = expected.of_day(rule, day)
        pieces += [each for each in of_day if span.includes(each.piece.period.label)]
        if not (of_day or span.has_hours or rule.period_type == "month"):
            empty_days += 1
        if len(pieces) > MOST_PIECES:
            raise _too_large()
    return Work(pieces, empty_days)


def _too_large() -> InvalidJob:
    english = "days: a backfill takes at most {} days or runs, and this range has more. Split it into shorter ones"
    return InvalidJob(phrase("backfills.too-large", english, f"{MOST_PIECES:,}"))
