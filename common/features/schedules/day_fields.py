"""Warns of a cron expression that restricts both day fields, and so runs on the days of either."""

from collections.abc import Sequence
from contextlib import suppress

from common.features.schedules.cron import Cron, Zone
from common.features.schedules.cron_fields import DAYS, FIELDS
from common.features.schedules.cron_syntax import normalize_cron
from common.text.phrases import id_of, phrase, values_of

_DAY, _WEEKDAY = FIELDS[2], FIELDS[4]
_MONTH = frozenset(range(1, 32))
_WEEKS = {number: _MONTH.intersection(range(7 * number - 6, 7 * number + 1)) for number in range(1, 6)}
"""The days of the month on which `MON#1` to `MON#5` can fall."""


def either_day_warning(text: str, expressions: Sequence[str]) -> str:
    """Return a warning if `text` runs on the days of either field; otherwise ''.

    `expressions` are all those of its schedule, so that the advised `cron` loses none of them.
    """
    _, _, days, _, weekdays = normalize_cron(text).split()
    # If one begins with a star, a day must match both.
    if days.startswith("*") or weekdays.startswith("*"):
        return ""
    minute, hour, written_days, month, written_weekdays = text.split()

    def cron_with(*day_fields: tuple[str, str]) -> str:
        parts = [f"{minute} {hour} {of_month} {month} {of_week}" for of_month, of_week in day_fields]
        # A part like 30 February would be refused.
        valid = list(filter(_ever_runs, parts))
        return _replace_in_cron(expressions, text, valid) if valid else ""

    both = _match_both(days, weekdays)
    if spelling := both and cron_with(both):
        advice = phrase("schedule.both-days", "For only the days that match both, write `{}`", spelling)
    else:
        english = "For only the days that match both, keep one of the fields, and test the other in the command"
        advice = phrase("schedule.test-day", english)
    english = "it runs if either day field matches: on the days {} of the month, and also on the weekdays {}. {}"
    warning = phrase("schedule.either-day", english, written_days, written_weekdays, advice)
    separate = cron_with((written_days, "*"), ("*", written_weekdays))
    keep = phrase("schedule.keep-days", "To keep the times, write `{}`", separate)
    return phrase("schedule.days-advice", "{}. {}", warning, keep)


def without_list_advice(warning: str) -> str:
    """Return a warning for a crontab. It has no lists, and two lines would both run on a day that matches both."""
    return str(values_of(warning)[0]) if id_of(warning) == "schedule.days-advice" else warning


def _match_both(days: str, weekdays: str) -> tuple[str, str] | None:
    """Return the two day fields for the days that match both of these; None if cron can't express that."""
    # Fields with L or # have no fixed values.
    with suppress(ValueError):
        numbers = set(_DAY.values(days))
        names = [DAYS[day] for day in _WEEKDAY.values(weekdays)]
        if len(names) == len(DAYS):
            return days, "*"
        if numbers == _MONTH:
            return "*", ",".join(names)
        weeks = [number for number, week in _WEEKS.items() if week <= numbers]
        if len(numbers) == sum(len(_WEEKS[number]) for number in weeks):
            return "*", ",".join(f"{name}#{number}" for number in weeks for name in names)
    return None


def _ever_runs(text: str) -> bool:
    try:
        Cron(text, Zone("UTC"))
    except ValueError:
        return False
    return True


def _replace_in_cron(expressions: Sequence[str], old: str, new: Sequence[str]) -> str:
    """Return the field `cron` as a line of YAML, with the expressions `new` in place of `old`."""
    quoted = []
    for expression in expressions:
        quoted += [f"'{text}'" for text in (new if expression == old else [expression])]
    return f"cron: {quoted[0]}" if len(quoted) == 1 else f"cron: [{', '.join(quoted)}]"
