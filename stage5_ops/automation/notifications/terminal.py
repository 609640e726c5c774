"""The requests of `dts notify`."""

from dts_client.http import Http
from dts_client.notifications import Notifications


class NotificationClient(Notifications):
    """The client's requests for notifications, on a command's connection."""

    def __init__(self, http: Http) -> None:
        self._http = http
