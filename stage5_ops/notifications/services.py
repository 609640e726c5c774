"""The background services of notifications, which every task-manager runs."""

from collections.abc import Sequence

from common.process.resources import Resources
from common.process.service import Service
from common.store.tasks import TaskStore
from stage5_ops.notifications.delivery.sender import NotificationSender, default_receivers
from stage5_ops.notifications.notifier import Notifier
from stage5_ops.notifications.planner import NotificationPlanner
from stage5_ops.secrets.vault import Vault


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the services that decide on notifications, and send them. Raises BadSetting."""
    sender = NotificationSender(resources.settings, resources.clock, reveal=Vault(store).reveal)
    return [
        NotificationPlanner(store, resources.member, resources.ids, default_receivers(resources.settings)),
        Notifier(store, sender, resources.member, resources.clock),
    ]
