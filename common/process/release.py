"""The name under which dts is installed, and its version."""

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
