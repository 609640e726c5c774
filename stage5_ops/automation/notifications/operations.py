"""The operations on notifications."""

from collections.abc import Callable, Mapping, Sequence
from urllib.parse import urlsplit

from common.domain.errors import Rejected
from common.domain.notify import MAIL, SECRET, check_notify, secret_of
from common.domain.notify_headers import check_not_hidden
from common.domain.notify_urls import hide_url
from common.domain.phrases import phrase
from common.domain.schedules.timing import format_time
from common.domain.versions import features_used
from common.process.tokens import Role
from common.service.audit import Audited, AuditRecorder
from common.service.codecs import TUPLE
from common.service.operations import Document, From, Operations, changes, reads
from common.store.tasks import TaskStore
from stage5_ops.automation.notifications.store import NotificationStore, Outcome, StoredNotification, notification
from stage5_ops.automation.notifications.streaks import TEST, webhook_body

PATH = "/api/v1/notifications"
DEFAULT = "DTS_NOTIFY_URL"
"""The receiver that is shown for notifications to the default one."""
_SHOWN = ("event", "about", "state", "error", "answer", "createdAt", "triedAt", "nextAt")


class StoreNotifications(Operations):
    """The operations on notifications."""

    @reads(Role.VIEWER, f"GET {PATH}", project=From.SERVER, result=TUPLE)
    def notifications(self, limit: int, cursor: str = "") -> tuple[list[Document], str]:
        """List notifications, newest first: those that were sent, and those that were not, with the reason.

        Returns up to `limit` of them, and the next cursor ('' at the end).
        """
        found = NotificationStore(self._store).notifications(limit + 1, cursor)
        shown = [notification_document(fields) for fields in found[:limit]]
        return shown, shown[-1]["notificationId"] if len(found) > limit else ""

    @reads(Role.VIEWER, f"GET {PATH}/{{notificationId}}", project=From.SERVER, first="id")
    def notification(self, notification_id: str) -> Document | None:
        """Get a notification.

        Returns None if it does not exist.
        """
        fields = NotificationStore(self._store).notification(notification_id)
        return notification_document(fields) if fields else None

    # It is audited as `test_receiver`.
    @changes(None, Role.OPERATOR, project=From.SERVER, first="id")
    def test_notification(self, notification_id: str, url: str, by: str) -> Document:
        """Send a test to `url`, or to the default receiver if it is ''. `notification` returns how that ended.

        Raises Rejected if it is no URL for notifications.
        """
        return self.test_receiver(notification_id, url, {}, by)

    @changes(
        Audited("notification.test", changed=lambda one, _: [one]),
        Role.OPERATOR,
        f"POST {PATH}:test",
        project=From.SERVER,
        first="id",
    )
    def test_receiver(self, notification_id: str, url: str, headers: Mapping[str, str], by: str) -> Document:
        """Like `test_notification`, with HTTP headers. Task-managers of 0.2.0 don't have it."""
        try:
            receiver = receiver_for_test(url, headers)
        except ValueError as error:
            raise Rejected(str(error)) from None
        if secret_of(url):
            self._store.require(features_used([receiver]), Rejected)
        body = webhook_body(TEST, "", format_time(int(self._store.now())), {})
        fields = notification(url, "", body, receiver.get("headers"))
        NotificationStore(self._store).notice("", Outcome((), {notification_id: fields}), by)
        return self.notification(notification_id) or {}


class StoreReceivers(Operations):
    """Checks the receivers of definitions for the API, and has no route. Internal."""

    def __init__(
        self, store: TaskStore, recorder: AuditRecorder | None = None, *, refusal: Callable[[str], str] = lambda _: ""
    ) -> None:
        """`refusal` is NotificationSender.refusal. Only task-managers have the settings for it."""
        super().__init__(store, recorder)
        self._refusal = refusal

    @reads(Role.OPERATOR, project=From.SERVER)
    def receiver_warnings(self, urls: Sequence[str]) -> list[str]:
        """Return a warning for each of these receivers that is known to be refused. Internal."""
        english = "notify: {} will get no messages: {}"
        return [phrase("receiver-refused", english, hide_url(url), why) for url in urls if (why := self._refusal(url))]


OPERATIONS = [StoreNotifications, StoreReceivers]


def receiver_for_test(url: str, headers: Mapping[str, str] | Sequence[str] | str) -> Document:
    """Return the receiver of a test; empty for the default receivers. Raises ValueError."""
    if not url:
        if headers:
            raise ValueError("headers: they need a URL; the default receiver gets DTS_NOTIFY_HEADER")
        return {}
    receiver = check_not_hidden(check_notify({"url": url, "headers": headers or None}))
    if not isinstance(receiver, dict):
        raise ValueError("url: a test goes to one address; send one test for each")  # noqa: TRY004
    return receiver


def notification_document(fields: Mapping[str, str]) -> Document:
    """Return a notification as a JSON object, without what its URL may have of secrets."""
    stored = StoredNotification(fields)
    return {
        "notificationId": stored.notification_id,
        "to": redact_url(stored.url) + (f" ({stored.default + 1})" if stored.default else ""),
        "tries": stored.tries,
        **{name: fields.get(name) or None for name in _SHOWN},
    }


def redact_url(url: str) -> str:
    """Return the part of a URL that may be shown: who has the URL of a chat can write there."""
    parts = urlsplit(url)
    if parts.scheme in (MAIL, SECRET) or not url:
        return url or DEFAULT
    return f"{parts.scheme}://{parts.netloc}/…"
