"""Warns before a calendar's `validUntil`, and after it. Schedules then go on with the days that it lists."""

from datetime import UTC, date, datetime

from common.text.phrases import phrase

WARN_DAYS = 30


def utc_day(now: float) -> date:
    """Return the day in UTC. A calendar has no time zone; only its schedules have one."""
    return datetime.fromtimestamp(now, UTC).date()


def expiry_warning(name: str, until: date | None, today: date) -> str:
    """Return the warning for a calendar that is valid until this day, or ''."""
    if until is None or (until - today).days > WARN_DAYS:
        return ""
    if until < today:
        text = (
            "the calendar {} expired after {}. Its schedules still run, but may do so on holidays and miss swapped "
            "working days. Import it again, or add the days and move validUntil"
        )
        return phrase("calendar.expired", text, repr(name), str(until))
    text = "the calendar {} is valid only until {}. Import it again, or add the later days and move validUntil"
    return phrase("calendar.expires", text, repr(name), str(until))
