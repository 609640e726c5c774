"""NewChat: a URL becomes the team's chat only when a test has arrived there.

Until then it is part of that test's notification, encrypted like a secret.
"""

import json
from collections.abc import Mapping

from common.features.audit.entry import AuditEntry
from common.store.tasks import TaskStore
from stage5_ops.access.secrets.keyring import keyring_of
from stage5_ops.access.secrets.models import SecretChange
from stage5_ops.access.secrets.store import Record, Secret, SecretError, SecretStore
from stage5_ops.access.secrets.vault import Vault
from stage5_ops.automation.notifications.delivery.webhooks import NotSent
from stage5_ops.automation.notifications.store import StoredNotification
from stage5_ops.base.settings.chat import CHAT_SECRET


class NewChat:
    """Thread-safe; raises Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store

    def fields(self, notification_id: str, url: str, by: str) -> Mapping[str, str]:
        """Return the fields that make a test save this URL. Raises SecretError."""
        key = keyring_of(self._store).current()
        sealed = {"key": key.id, "version": 1, "sealed": key.seal(notification_id, 1, url)}
        return {StoredNotification.new_chat.name: json.dumps(sealed), StoredNotification.saved_by.name: by}

    def url(self, test: StoredNotification) -> str:
        """Return the URL that a test would save. Raises NotSent."""
        secret = Secret(test.notification_id, Record.model_validate_json(test.new_chat))
        try:
            return Vault(self._store).decrypt(secret)
        except SecretError:
            raise NotSent("the server's keys have changed since the URL was entered; enter it again") from None

    def save(self, test: StoredNotification, url: str) -> None:
        """Make the URL the team's chat. Raises NotSent."""
        saved = SecretStore(self._store).read([CHAT_SECRET]).get(CHAT_SECRET)
        if saved and saved.record.updated_at > test.created_at:
            raise NotSent("another chat was saved while this test was on its way")
        # With labels, only agents could read it.
        change = SecretChange.of({"value": url, "labels": {}})
        try:
            Vault(self._store).put(CHAT_SECRET, change, test.saved_by)
        except SecretError as error:
            raise NotSent(str(error)) from None
        # For the very next run. SettingsSync takes a few seconds to do this in all processes.
        self._store.change_limits(notified=True)
        self._store.audit([AuditEntry("secret.set", [CHAT_SECRET], test.saved_by)])
