"""Converts timestamps, like 2027-01-07T06:00:00.250Z, to and from seconds and milliseconds since 1970.

The `from_` functions write them as the store's scripts do, so that they sort like their times. The `to_` functions read
any ISO 8601 time, and treat one without a zone as local time.
"""

from datetime import UTC, datetime, timedelta

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def from_datetime(moment: datetime) -> str:
    """Return the timestamp of a datetime. Parts of a millisecond are dropped."""
    return moment.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def from_seconds(seconds: float) -> str:
    """Return the timestamp of seconds since 1970. Parts of a millisecond are dropped."""
    return from_datetime(datetime.fromtimestamp(seconds, UTC))


def from_ms(ms: float) -> str:
    """Return the timestamp of milliseconds since 1970."""
    return from_datetime(_EPOCH + timedelta(milliseconds=ms))


def to_seconds(stamp: str) -> float:
    """Return seconds since 1970. Raises ValueError."""
    return datetime.fromisoformat(stamp).timestamp()


def to_seconds_or_none(stamp: object) -> float | None:
    """Return seconds since 1970, or None if the timestamp is missing or invalid."""
    try:
        return to_seconds(stamp) if isinstance(stamp, str) else None
    except ValueError, OverflowError:
        return None


def to_seconds_or_zero(text: object) -> float:
    """Return seconds since 1970, or 0 if the timestamp is missing or invalid."""
    return to_seconds_or_none(text) or 0.0


def to_ms(stamp: str) -> int:
    """Return milliseconds since 1970, like the scores in Redis. Raises ValueError."""
    return round(to_seconds(stamp) * 1000)


def to_ms_or_zero(stamp: object) -> int:
    """Return milliseconds since 1970, or 0 if the timestamp is missing or invalid."""
    return round(to_seconds_or_zero(stamp) * 1000)


def seconds_between(start: str | None, end: str | None) -> float | None:
    """Return the seconds between two timestamps, or None if one is missing or invalid."""
    first, last = to_seconds_or_none(start), to_seconds_or_none(end)
    return None if first is None or last is None else last - first
