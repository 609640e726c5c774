"""Formats times and durations for people. Invalid times are shown unchanged."""

from common.text.timestamps import to_seconds_or_none

MINUTE, HOUR, DAY = 60, 3600, 86_400


def format_duration(seconds: float) -> str:
    """Format a duration with one or two units, like `850 ms`, `3.2 s`, `2 min 5 s` or `3 d 4 h`."""
    if seconds < 1:
        return f"{max(0.0, seconds) * 1000:.0f} ms"
    if seconds < MINUTE:
        return f"{seconds:.1f} s"
    for unit, name, part, part_name in ((DAY, "d", HOUR, "h"), (HOUR, "h", MINUTE, "min"), (MINUTE, "min", 1, "s")):
        if seconds >= unit:
            whole, rest = divmod(int(seconds), unit)
            return f"{whole} {name} {rest // part} {part_name}"
    return ""


def ago(stamp: str, now: float) -> str:
    """Format the time between the ISO 8601 `stamp` and `now` (seconds since 1970), like `3.2 s ago`."""
    then = to_seconds_or_none(stamp)
    if then is None:
        return stamp
    return f"in {format_duration(then - now)}" if then > now + 1 else f"{format_duration(now - then)} ago"
