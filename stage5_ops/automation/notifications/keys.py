"""The Redis keys of notifications. Ending tasks write `Keys.notable`, so that one is in common.store.keys."""

from common.store.keys import Keys

KEYS = {
    "notifications:due": ("zset", "ids of notifications that are not sent yet, by when they are tried next (ms)"),
    "notifications:due:0.3": ("zset", "the same for those that a task-manager of 0.2.0 would send wrongly"),
    "notifications:due:0.6": ("zset", "the same for those that a task-manager of 0.5.0 would send wrongly"),
    "notifications:due:of:<id>": ("zset", "the same for those of a project"),
    "notifications:projects": ("set", "the projects that have such notifications"),
    "notifications:all": ("zset", "ids of all notifications, by when they were created (ms)"),
    "notifications:of:<id>": ("zset", "the same for those of a project; expires"),
    "notifications:chat:<id>": ("hash", "when a chat got its last messages, by the digest of its URL; expires"),
    "notification:<id>": ("hash", "a notification: where it goes, what it says, its tries; expires"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""


class NotificationKeys:
    """Builds these keys in the namespace of `keys`. Thread-safe."""

    def __init__(self, keys: Keys) -> None:
        self.notifications_due = f"{keys.namespace}notifications:due"
        self.notifications_due_0_3 = f"{keys.namespace}notifications:due:0.3"
        self.notifications_due_0_6 = f"{keys.namespace}notifications:due:0.6"
        self.notifications = f"{keys.namespace}notifications:all"
        self.chat_prefix = f"{keys.namespace}notifications:chat:"
        self.notification_prefix = f"{keys.namespace}notification:"
        self.projects = f"{keys.namespace}notifications:projects"
        self._of_prefix = f"{keys.namespace}notifications:of:"

    def due_of(self, project: str) -> str:
        return f"{self.notifications_due}:of:{project}"

    def all_of(self, project: str) -> str:
        return self._of_prefix + project

    def notification(self, notification_id: str) -> str:
        return f"{self.notification_prefix}{notification_id}"
