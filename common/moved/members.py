"""Methods and attributes that have moved to another class, or have another name."""

MEMBERS = {
    "common.store.keys:Keys": {
        "stage5_ops.automation.notifications.keys:NotificationKeys": (
            "notification notification_prefix notifications notifications_due"
        ),
    },
    "common.store.tasks:TaskStore": {
        "stage5_ops.automation.notifications.store:NotificationStore": (
            "counted deliver delivered notable notice notification notifications"
        ),
    },
}
"""The old class -> the new class, which is created from an object of the old one -> the names."""

RENAMED_MEMBERS = {
    "common.store.keys": {
        "Keys": {"bell": "pending_wakeup", "needs_bell": "needs_wakeup", "schedules_bell": "schedules_wakeup"}
    }
}
"""The module -> the class -> the old name of a member -> its new name."""
