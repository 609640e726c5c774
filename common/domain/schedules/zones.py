"""Finds a time zone by its name, in any case."""

from difflib import get_close_matches
from functools import cache
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError, available_timezones

from common.domain.phrases import Phrase


def zone_name(name: str) -> str:
    """Return the name as the time zone database spells it: Europe/Berlin for europe/berlin. Raises ValueError."""
    try:
        return ZoneInfo(name).key
    except (ZoneInfoNotFoundError, ValueError, OSError):
        wanted = name.strip().lower().replace(" ", "_")[:64]
    names = _by_lower_case()
    if wanted in names:
        return names[wanted]
    # Offsets are not suggested, because their sign is reversed: Etc/GMT+2 is two hours behind UTC.
    places = [one for one in names if "/" in one and not one.startswith("etc/")]
    near = [one for one in places if one.endswith(f"/{wanted}")] or get_close_matches(wanted, places, 1, 0.8)
    example = names[near[0]] if near else "Europe/Berlin"
    raise ValueError(
        Phrase(
            f"timezone: {name[:64]!r} is not a time zone that this machine knows; write a name like {example}",
            "schedule.zone",
            name[:64],
            example,
        )
    )


@cache
def _by_lower_case() -> dict[str, str]:
    return {name.lower(): name for name in sorted(available_timezones())}
