"""The errors of `dts service` that have their own exit codes."""

from common.domain.errors import DtsError


class UnitConflict(DtsError):
    """The unit that is installed must not be replaced or removed."""


class NotInstalled(DtsError):
    """There is no unit to remove."""
