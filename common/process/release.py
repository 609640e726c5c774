"""The name under which dts is installed, and its version."""

import re
from functools import cache

DISTRIBUTION = "dts-scheduler"
"""The name `dts` belongs to another project on the package index."""


@cache
def release() -> str:
    """The installed version, like 0.26.0; 0 where dts runs from its source without being installed."""
    from importlib.metadata import PackageNotFoundError, version

    try:
        return version(DISTRIBUTION)
    except PackageNotFoundError:
        return "0"


def release_numbers(version: str) -> tuple[int, ...]:
    """Return (0, 26, 1) for 0.26.1, and () for a text that is no release of dts. Custom agents may send any text."""
    found = re.match(r"(\d{1,9})\.(\d{1,9})\.(\d{1,9})", version)
    return tuple(map(int, found.groups())) if found else ()
