"""Reads the times that people type, in the time zone that their form names."""

from collections.abc import Mapping
from datetime import datetime

from common.features.schedules.timetable import load_zone
from stage4_api.api.handling.problems import BAD_QUERY, Problem


def named_zone(fields: Mapping[str, str]) -> str:
    """Return the time zone in the field `zone` of a form or an address, or UTC. Raises Problem."""
    try:
        return load_zone(fields.get("zone", "")[:64] or "UTC").info.key
    except ValueError as error:
        raise Problem(BAD_QUERY, str(error)) from error


def as_typed(stamp: str, zone_name: str) -> str:
    """Return a timestamp as the value of a form's field in a time zone, like 2027-01-31T18:00."""
    try:
        local = datetime.fromisoformat(stamp).astimezone(load_zone(zone_name).info)
    except OverflowError:
        return stamp
    return local.isoformat()[:16]
