"""SettingsSync: publishes the settings of a process, and gives its store the limits that count."""

from common.process.service import Service
from common.startup.limits import MIN_RETENTION
from common.store.tasks import TaskStore
from stage5_ops.base.settings.record import IN_STORE, SettingsRecord
from stage5_ops.base.settings.store import UNKNOWN, SharedSettings

SYNC_INTERVAL = 5.0


class SettingsSync(Service):
    """Until its first step, the store deletes nothing, and notes the end of each new task for notifications."""

    name = "settings"

    def __init__(self, store: TaskStore, process: str, own: SettingsRecord) -> None:
        self._store, self._process, self._own = store, process, own
        self._given = store.change_limits(notified=True, notified_of_success=True, **dict.fromkeys(IN_STORE, UNKNOWN))

    def step(self) -> float:
        shared = SharedSettings(self._store, self._process, self._own)
        rules, given = shared.receiver_rules(), self._given
        self._store.change_limits(
            notified=given.notified or bool(rules) or shared.uses_chat,
            notified_of_success=given.notified_of_success or any("succeeded" in rule["on"] for rule in rules),
        )
        if self._process in shared.records and self._process.startswith("scheduler "):
            tasks, audit, entries = map(shared.store_retention, IN_STORE)
            self._store.change_limits(retention=max(tasks, MIN_RETENTION), audit_retention=audit, audit_entries=entries)
        shared.publish()
        return SYNC_INTERVAL
