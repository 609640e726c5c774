"""DueTaskScans: the promotion and expiry scans of a leader. Internal."""

from common.process.service import Service


class DueTaskScans(Service):
    """Runs both scans in one thread."""

    name = "due"

    def __init__(self, promote: Service, expire: Service) -> None:
        self._promote, self._expire = promote, expire

    def step(self) -> float:
        try:
            rest = self._promote.step()
        finally:
            # Run the expiry scan even if a task with invalid data has made the promotion scan fail.
            more = self._expire.step()
        return min(rest, more)
