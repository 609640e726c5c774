"""The background services of notifications, which every task-manager runs."""

import logging
from collections.abc import Callable, Sequence
from functools import partial

from common.process.service import SLEEP_UNTIL_WOKEN, Service, next_tick
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage5_ops.access.secrets.vault import Vault
from stage5_ops.automation.notifications.delivery.sender import NotificationSender, default_receivers
from stage5_ops.automation.notifications.failing.reminders import ReminderTimer
from stage5_ops.automation.notifications.notifier import RENEW_EVERY, REST, Notifier
from stage5_ops.automation.notifications.planner import NotificationPlanner
from stage5_ops.automation.notifications.rate_limiter import ChatRateLimiter
from stage5_ops.automation.notifications.store import NotificationStore
from stage5_ops.base.settings.record import SettingsRecord
from stage5_ops.base.settings.store import SharedSettings

log = logging.getLogger("dts.notifications")


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the services that decide on notifications, and send them. Raises BadSetting."""
    reveal = partial(Vault(store).receivers, by=resources.member)
    settings, by, notifications = resources.settings, resources.member, NotificationStore(store)
    sender = NotificationSender(
        settings, resources.clock, reveal=reveal, admit=ChatRateLimiter(notifications, by).admit
    )
    planner = NotificationPlanner(store, by, resources.ids, output=settings.notify_output)
    notifier = Notifier(store, sender, by, resources.clock)
    service = Notifications(notifications, planner, notifier)
    own = default_receivers(settings)
    record = SettingsRecord.of_manager(settings, own)

    def takes_turn() -> bool:
        shared = SharedSettings(store, f"manager {by}", record)
        planner.use_defaults(shared.receivers(own))
        sender.use_chat(saved=shared.uses_chat)
        return not shared.has_better_sender()

    service.takes_turn = takes_turn
    work = resources.waker.work(*notifications.work_keys())
    services = [
        work.subscribe(service),
        work.subscribe(ClaimRenewal(notifier)),
        ReminderTimer(store, resources.clock, by),
    ]
    return [*services, ReceiverCheck(store, sender)] if settings.notify_url else services


class ClaimRenewal(Service):
    """Renews the notifier's claims. It has its own thread, because the planner may wait for the archive."""

    name = "notification-claims"

    def __init__(self, notifier: Notifier) -> None:
        self._notifier = notifier

    def step(self) -> float:
        self._notifier.renew_claims()
        return next_tick(RENEW_EVERY)


class ReceiverCheck(Service):
    """Logs once, at the start, which default receivers will be refused."""

    name = "receiver-check"

    def __init__(self, store: TaskStore, sender: NotificationSender) -> None:
        self._store, self._sender, self._checked = store, sender, False

    def step(self) -> float:
        if not self._checked:
            # This raises while the store is unavailable. Otherwise a receiver in a secret would seem to be wrong.
            self._store.now()
            for refusal in self._sender.refused_defaults():
                log.warning("%s", refusal)
            self._checked = True
        return SLEEP_UNTIL_WOKEN


class Notifications(Service):
    """Runs the planner and then the notifier, if one command shows that either may have work."""

    name = "notifications"

    def __init__(self, store: NotificationStore, planner: NotificationPlanner, notifier: Notifier) -> None:
        self._store, self._planner, self._notifier = store, planner, notifier
        self.takes_turn: Callable[[], bool] = lambda: True
        """Called before each round with work. False leaves that work to another task-manager."""

    def step(self) -> float:
        if not self._store.any_work() or not self.takes_turn():
            return REST
        try:
            rest = self._planner.step(meanwhile=self._notifier.step)
        finally:
            # Also if a note stops the planner.
            more = self._notifier.step()
        return min(rest, more)

    def close(self) -> None:
        self._notifier.close()

    def after_crash(self) -> None:
        self._notifier.after_crash()
