"""DueTaskScans: the promotion and expiry scans of a leader."""

from common.process.service import Service


class DueTaskScans(Service):
    """Runs both scans in one thread."""

    name = "due"

    def __init__(self, promote: Service, expire: Service) -> None:
        self._promote = promote
        self._expire = expire

    def step(self) -> float:
        """Make delayed tasks ready when they are due (promote), then end tasks that missed their deadline (expire).

        Returns the shorter of the two scans' pauses.
        """
        try:
            promote_pause = self._promote.step()
        finally:
            # Run the expiry scan even if a task with invalid data has made the promotion scan fail.
            expire_pause = self._expire.step()
        return min(promote_pause, expire_pause)
