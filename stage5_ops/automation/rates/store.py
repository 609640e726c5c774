"""Checks the lines of the tasks that wait for a rate."""

from common.store.scripts import Scripts
from common.store.tasks import TaskStore


class RateLines:
    """Remembers the time of its last call, by which the store notices that its clock went back. Not thread-safe."""

    def __init__(self, store: TaskStore) -> None:
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")
        self._called_at = ""

    def wake(self, by: str) -> float | None:
        """Make the tasks ready whose rates allow a start. Raises Unavailable.

        Returns the seconds until the next call is due; None if no task waits for a rate.
        """
        now, next_check = self._scripts.call("wake_rates", by, [], [self._called_at])
        self._called_at = now
        if not next_check:
            return None
        return max(0.0, float(next_check) - float(now)) / 1000
