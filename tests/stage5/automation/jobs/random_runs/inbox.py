"""The services that notify, with receivers in this process."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from common.domain.ids import IdGenerator
from stage5_ops.automation.notifications.delivery.webhooks import NotSent
from stage5_ops.automation.notifications.failing.reminders import ReminderTimer
from stage5_ops.automation.notifications.notifier import Notifier
from stage5_ops.automation.notifications.planner import NotificationPlanner
from tests.stage5.automation.jobs.random_runs.cluster import Cluster
from tests.support.patience import PATIENCE

URL = "https://example.com/"
"""The name of a receiver follows. Nothing connects to it."""


class Message(NamedTuple):
    receiver: str
    event: str
    data: Mapping[str, Any]


class Inbox:
    def __init__(self, cluster: Cluster) -> None:
        self.is_down = False
        self._cluster = cluster
        self._ids = IdGenerator(cluster.clock)
        self._timer = ReminderTimer(cluster.store, cluster.clock, "manager-1")
        self._planner = NotificationPlanner(cluster.store, "manager-1", self._ids)
        self._notifier = Notifier(cluster.store, self, "manager-1", cluster.clock)
        self._messages: list[Message] = []

    def send(self, webhook_id: str, url: str, body: Mapping[str, Any], *_: Any, **__: Any) -> str:
        if self.is_down:
            raise NotSent(f"{webhook_id} got no answer")
        self._messages.append(Message(url.removeprefix(URL), body["type"].rpartition(".")[2], body["data"]))
        return ""

    def test(self, receiver: str) -> None:
        self._cluster.service.test_receiver(self._ids.new(), URL + receiver, {}, "ann")

    def collect(self) -> list[Message]:
        """Let the services work, and return the new messages."""
        self._messages = []
        self._timer.step()
        self._planner.step()
        self._notifier.step()
        for thread in self._notifier._threads:
            thread.join(PATIENCE)
        return sorted(self._messages, key=lambda message: message.receiver)
