"""Reads the times that people type, in the time zone that their form names."""

from collections.abc import Mapping
from datetime import datetime

from common.features.schedules.timetable import load_zone
from common.features.schedules.timing import format_time
from stage4_api.api.problems import BAD_QUERY, Problem


def named_zone(fields: Mapping[str, str]) -> str:
    """Return the time zone in the field `zone` of a form or an address, or UTC. Raises Problem."""
    try:
        return load_zone(fields.get("zone", "")[:64] or "UTC").info.key
    except ValueError as error:
        raise Problem(BAD_QUERY, str(error)) from error


def with_zone(text: str, zone_name: str, *, end: bool = False) -> str:
    """Convert a time without an offset from a time zone to UTC. Other text stays, for its reader to check.

    A time that the clocks repeat is the first one or, at the `end` of a period, the second. A time that they skip is
    the moment of the change, as in schedules.
    """
    try:
        typed = datetime.fromisoformat(text.strip())
        if typed.tzinfo:
            return text
        zone = load_zone(zone_name)
        first, second = (int(typed.replace(tzinfo=zone.info, fold=fold).timestamp()) for fold in (0, 1))
        is_skipped = second < first
        if is_skipped:
            return format_time(zone.steady(second // 60 * 60))
        return format_time(second if end else first)
    except (ValueError, OverflowError):
        return text


def as_typed(stamp: str, zone_name: str) -> str:
    """Return a timestamp as the value of a form's field in a time zone, like 2027-01-31T18:00."""
    try:
        local = datetime.fromisoformat(stamp).astimezone(load_zone(zone_name).info)
    except OverflowError:
        return stamp
    return local.isoformat()[:16]
