"""ApiNotifications: dts_client's requests for notifications, with the types of the service."""

# The overrides have the arguments and results of the service.
# mypy: disable-error-code="override"

from collections.abc import Mapping

from dts_client.http import Document
from dts_client.notifications import PATH, Notifications
from dts_client.resources import read_page


class ApiNotifications(Notifications):
    """The operations of the notification service by the REST API. Thread-safe.

    Raises Unavailable, Unanswered and Refused.
    """

    def notifications(self, limit: int = 50, cursor: str = "") -> tuple[list[Document], str]:
        """Return a page of notifications, newest first, and the next cursor ('' after the last)."""
        return read_page(self._http, PATH, limit, cursor)

    def test_notification(self, notification_id: str = "", url: str = "", by: str = "") -> Document:
        """Send a test to `url`, or to the default receiver. The API chooses the id. Never sent twice."""
        return self._send_test(url)

    def test_receiver(self, notification_id: str, url: str, headers: Mapping[str, str], by: str = "") -> Document:
        """Like `test_notification`, with HTTP headers for the receiver."""
        return self._send_test(url, headers)
