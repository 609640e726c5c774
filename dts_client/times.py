"""Converts `datetime` and `timedelta` to the text and the seconds that the API takes."""

from datetime import UTC, date, datetime, timedelta, tzinfo

from dts_client.errors import InvalidTask

Time = str | datetime
"""A datetime with a time zone, or text like 2027-01-07T06:00:00Z."""
Duration = float | timedelta
"""Seconds, or a timedelta."""

_UNITS = {"d": timedelta(days=1), "h": timedelta(hours=1), "m": timedelta(minutes=1), "s": timedelta(seconds=1)}


def time_text(time: Time, name: str) -> str:
    """Return a time as text. Raises InvalidTask, which names the argument `name`, if it could be several times."""
    if isinstance(time, str):
        return time
    return _aware(time, name).astimezone(UTC).isoformat().replace("+00:00", "Z")


def timestamp(time: float | Time, name: str) -> float:
    """Return a time in seconds since 1970. Raises InvalidTask."""
    if isinstance(time, int | float):
        return time
    try:
        return _aware(datetime.fromisoformat(time) if isinstance(time, str) else time, name).timestamp()
    except ValueError:
        raise InvalidTask(f"{name}: {time!r:.50} is not a time like 2027-01-07T06:00:00Z") from None


def seconds(duration: Duration) -> float:
    """Return a duration in seconds."""
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def interval_text(interval: timedelta, name: str) -> str:
    """Return an interval of a schedule as text, like 90s or 15m. Raises InvalidTask."""
    if interval < timedelta() or interval.microseconds:
        raise InvalidTask(f"{name}: must be whole seconds and not negative, but is {interval.total_seconds():g} s")
    return next(f"{interval // size}{unit}" for unit, size in _UNITS.items() if not interval % size)


def zone_name(zone: tzinfo) -> str:
    """Return the name of a time zone for a server. Raises InvalidTask.

    tzlocal calls a zone `local` if /etc/localtime is a copy, as in containers. It gets the name of an equal zone.
    """
    if str(zone) != "local":
        return str(zone)
    from zoneinfo import ZoneInfo, available_timezones

    weeks = [datetime.fromtimestamp(time, zone) for time in range(0, 2**31, 7 * 86_400)]
    for place in map(ZoneInfo, ["UTC", *sorted(name for name in available_timezones() if "/" in name)]):
        if all(time.astimezone(place).utcoffset() == time.utcoffset() for time in weeks):
            return place.key
    raise InvalidTask('timezone: no known zone has the times of the zone `local`; pass a name like "Europe/Berlin"')


def _aware(time: object, name: str) -> datetime:
    if isinstance(time, datetime):
        if time.utcoffset() is None:
            raise InvalidTask(
                f"{name}: {time.isoformat()} has no time zone, so it could be local time or UTC. "
                "Use .astimezone() for local time, or .replace(tzinfo=UTC)"
            )
        return time
    if isinstance(time, timedelta):
        raise InvalidTask(f"{name}: takes a time, not a duration. Add it to datetime.now(UTC), or subtract it")
    problem = f"a value of type {type(time).__name__} is not a time"
    if isinstance(time, date):
        problem = "a date has no time of day"
    raise InvalidTask(f"{name}: {problem}. Pass a datetime with a time zone, like datetime(2027, 1, 7, 6, tzinfo=UTC)")
