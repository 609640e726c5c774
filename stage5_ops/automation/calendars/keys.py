"""The Redis keys of calendars. The scripts that write and delete schedules also build the first two."""

from common.store.keys import Keys

KEYS = {
    "calendar:<id>": ("hash", "a calendar: its definition (spec, JSON), its revision, and who changed it when"),
    "calendar:<id>:schedules": ("set", "ids of the schedules that use the calendar"),
    "calendars:all": ("zset", "names of all calendars, by their validUntil (like 20271231; inf without one)"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""


class CalendarKeys:
    """Builds these keys in the namespace of `keys`. Thread-safe."""

    def __init__(self, keys: Keys) -> None:
        self._prefix = f"{keys.namespace}calendar:"
        self.all = f"{keys.namespace}calendars:all"

    def calendar(self, name: str) -> str:
        return f"{self._prefix}{name}"

    def schedules(self, name: str) -> str:
        return f"{self._prefix}{name}:schedules"
