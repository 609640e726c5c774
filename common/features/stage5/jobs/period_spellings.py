"""Other ways to write an hour, a day or a month: those that are converted, and advice for those that are refused."""

import re
from contextlib import suppress
from datetime import UTC, date, datetime

from common.domain.errors import InvalidJob
from common.features.stage5.jobs.periods import WORDS, PeriodType, Shift, label_at, shift_of, start_of, type_of_label
from common.text.phrases import phrase

_TIME = re.compile("[0-9]{4}-[0-9]{2}-[0-9]{2}[T ][0-9]{2}[-+:.0-9 Z]{0,25}")
_LOOSE_SHIFT = re.compile(r"([a-z]+)(?:[-_ ](hour|month))? *(?:([-+]) *([0-9]{1,3}))?")
_LOOSE_DATE = re.compile("([0-9]{4})[-/.]([0-9]{1,2})(?:[-/.]([0-9]{1,2}))?")
_THIS_HOUR = Shift("hour", 0)


def read_hour(text: str) -> str:
    """Return the label of a whole hour that has a zone, like 2027-03-01T06:00:00+01:00. Any other text stays."""
    time = _read_time(text)
    return label_at(time, _THIS_HOUR) if time and time.tzinfo and _is_whole_hour(time) else text


def checked_period(text: str) -> str:
    """Return the label of a typed date, hour or month. Raises InvalidJob."""
    period = read_hour(text)
    if type_of_label(period) and 1970 < start_of(period).year < date.max.year:
        return period
    english = "{} is not a date like 2027-03-01, an hour like 2027-03-01T05:00Z or a month like 2027-03"
    raise InvalidJob(phrase("repairs.period", english, repr(text[:50])))


def period_advice(period_type: PeriodType, text: str) -> str:
    """Return what to write instead of a text that is not a value of this type; '' if there is no good guess."""
    if period_type == "hour" and (time := _read_time(text)):
        return _hour_advice(time)
    meant = _meant_word(period_type, text) or _meant_label(period_type, text)
    return meant and phrase("param.write", "write {}", meant)


def _hour_advice(time: datetime) -> str:
    if not time.tzinfo:
        hour = time.isoformat()[:13]
        english = "it needs a time zone: write {0}:00Z for UTC, or an offset like {0}:00+01:00"
        return phrase("param.hour-zone", english, hour)
    label = label_at(time, _THIS_HOUR)
    if _is_whole_hour(time):
        return phrase("param.write", "write {}", label)
    return phrase("param.whole-hour", "it is not a whole hour in UTC: write {} for the hour that contains it", label)


def _read_time(text: str) -> datetime | None:
    """Return a time with a zone in UTC, and one without a zone as it is written."""
    with suppress(ValueError, OverflowError):
        if _TIME.fullmatch(text):
            time = datetime.fromisoformat(text)
            return time.astimezone(UTC) if time.tzinfo else time
    return None


def _is_whole_hour(time: datetime) -> bool:
    return not (time.minute or time.second or time.microsecond)


def _meant_word(period_type: PeriodType, text: str) -> str:
    """Return `today-2` for `yesterday-1` or `Today - 2`."""
    found = _LOOSE_SHIFT.fullmatch(text.lower())
    if not found:
        return ""
    first, second, sign, number = found.groups()
    shift = shift_of(f"{first}-{second}" if second else first)
    if not shift or shift.type != period_type:
        return ""
    periods = shift.periods + (int(sign + number) if sign else 0)
    current, previous = WORDS[period_type]
    word = {0: current, -1: previous}.get(periods, f"{current}{periods:+}")
    return word if shift_of(word) else ""


def _meant_label(period_type: PeriodType, text: str) -> str:
    """Return `2027-03` for `2027-3`, and for a day of that month."""
    found = _LOOSE_DATE.fullmatch(text)
    if not found:
        return ""
    parts = [part.zfill(2) for part in found.groups() if part]
    label = "-".join(parts[:2] if period_type == "month" else parts)
    return label if type_of_label(label) == period_type else ""
