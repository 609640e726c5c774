"""The Redis keys of notifications. Ending tasks write `Keys.notable`, so that one is in common.store.keys."""

from common.store.keys import Keys

KEYS = {
    "notifications:due": ("zset", "ids of notifications that are in no queue yet, by when they are due (ms)"),
    "notifications:due:of:<id>": ("zset", "the same for those of a project"),
    "notifications:projects": ("set", "the projects that have such notifications"),
    "notifications:queue:<id>": ("list", "ids of the notifications that wait for one receiver, oldest first"),
    "notifications:queues": ("hash", "the id of each receiver's queue, and the receiver of each id"),
    "notifications:next:<id>": ("zset", "ids of a project's queues, by when they are tried next (ms)"),
    "notifications:sending": ("set", "the projects that have queues"),
    "notifications:all": ("zset", "ids of all notifications, by when they were created (ms)"),
    "notifications:of:<id>": ("zset", "the same for those of a project; expires"),
    "notifications:chat:<id>": (
        "hash",
        "when a chat or mailbox got its last messages, or those about one job, by digests of both; expires",
    ),
    "notifications:reminded": ("hash", "for each project, when its receivers were last reminded of failing jobs"),
    "notification:<id>": ("hash", "a notification: where it goes, what it says, its tries; expires"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""


class NotificationKeys:
    """Builds these keys in the namespace of `keys`. Thread-safe."""

    def __init__(self, keys: Keys) -> None:
        self.notifications_due = f"{keys.namespace}notifications:due"
        self.notifications = f"{keys.namespace}notifications:all"
        self.chat_prefix = f"{keys.namespace}notifications:chat:"
        self.notification_prefix = f"{keys.namespace}notification:"
        self.projects = f"{keys.namespace}notifications:projects"
        self.reminded = f"{keys.namespace}notifications:reminded"
        self.sending = f"{keys.namespace}notifications:sending"
        self.queue_prefix = f"{keys.namespace}notifications:queue:"
        self.next_prefix = f"{keys.namespace}notifications:next:"
        self._of_prefix = f"{keys.namespace}notifications:of:"

    def all_of(self, project: str) -> str:
        return self._of_prefix + project

    def notification(self, notification_id: str) -> str:
        return f"{self.notification_prefix}{notification_id}"
