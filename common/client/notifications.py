"""ApiNotifications: dts_client's requests for notifications, with the types of the service."""

# The override has the arguments and the result of the service.
# mypy: disable-error-code="override"

from dts_client.http import Document
from dts_client.notifications import PATH, Notifications
from dts_client.resources import read_page


class ApiNotifications(Notifications):
    """Lists notifications in pages, like the service. Thread-safe.

    Raises Unavailable, Unanswered and Refused.
    """

    def notifications(self, limit: int = 50, cursor: str = "") -> tuple[list[Document], str]:
        """Return a page of notifications, newest first, and the next cursor ('' after the last)."""
        return read_page(self._http, PATH, limit, cursor)
