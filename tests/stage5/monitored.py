"""A stage 5 monitored by a real Prometheus and Alertmanager, with the normal rules, but shorter times."""

import json
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import urlopen

from redis import Redis

from common.domain.task import Submission
from common.redis_client.connect import connect
from common.store.tasks import TaskStore
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.stages import stage
from dts_tools.lab.until import until
from stage5_ops.monitoring.command import QUICK
from stage5_ops.monitoring.servers import MonitoringServers, run_monitoring
from tests.stage4.clients import ClusterApis

SETTINGS = {"DTS_LEASE": "5", "DTS_SESSION": "5", "DTS_GRACE": "0.5", "DTS_HEARTBEAT": "0.5"}
PROCESSES = {"agent": 2, "scheduler": 2, "manager": 2, "api": 1}
WITHIN = 120.0


class MonitoredCluster:
    """A cluster, its monitoring servers, and the received alerts."""

    def __init__(self, cluster: Cluster, watch: MonitoringServers, notifications: Sequence[str]) -> None:
        self.cluster, self.watch, self.told = cluster, watch, notifications
        self.doors = ClusterApis(cluster)
        self.redis: Redis = connect(cluster.redis_url)
        self.store = TaskStore(self.redis)

    def query(self, expr: str) -> list[dict[str, Any]]:
        """Return Prometheus's answer to a query. Fails with its error message."""
        asked = f"{self.watch.prometheus}/api/v1/query?{urlencode({'query': expr})}"
        try:
            with urlopen(asked, timeout=30) as answer:
                found = json.load(answer)
        except HTTPError as error:
            raise AssertionError(f"{expr}: {error.read().decode()}") from None
        assert found["status"] == "success"
        return list(found["data"]["result"])

    def all_seen(self) -> bool:
        """Return whether Prometheus has read the metrics of all processes and evaluated its rules."""
        seen = {one["metric"]["role"]: int(one["value"][1]) for one in self.query("dts:members:up")}
        return seen == PROCESSES and bool(self.query("dts:agents:live == 2"))

    def heard(self, state: str, alert: str, since: int = 0) -> bool:
        """Return whether the webhook received this after the first `since` lines."""
        return any(f" {state} " in line and f" {alert}: " in line for line in self.told[since:])

    def plays(self, alert: str, break_: Callable[[], None], mend: Callable[[], None]) -> None:
        """Cause the problem and wait for the alert, then solve it and wait until the alert clears."""
        since = len(self.told)
        break_()
        until(
            lambda: self.heard("firing", alert, since),
            WITHIN,
            every=0.2,
            what=f"{alert} to fire; received: {self.told}",
        )
        mend()
        until(lambda: self.heard("resolved", alert, since), WITHIN, every=0.2, what=f"{alert} to clear: {self.told}")

    def fault(self, kind: str, *names: str) -> Callable[[], None]:
        """Return a function that injects the fault."""

        def do() -> None:
            for name in names:
                self.cluster.fault(kind, name)

        return do


@contextmanager
def monitored_cluster() -> Iterator[MonitoredCluster]:
    """Run a private one without problems, and remove it afterwards."""
    notifications: list[str] = []
    with Cluster.temporary(stage("5"), env=SETTINGS, agents=2, schedulers=2, managers=2, apis=1) as cluster:
        known = cluster.environment
        with run_monitoring(known["DTS_API_URL"], known["DTS_API_TOKEN"], notifications.append, QUICK) as watch:
            seen = MonitoredCluster(cluster, watch, notifications)
            try:
                until(seen.all_seen, WITHIN, every=0.5, what="Prometheus to collect all metrics")
                yield seen
            finally:
                seen.redis.close()
                seen.doors.redis.close()


@contextmanager
def busy(seen: MonitoredCluster) -> Iterator[None]:
    """Submit tasks by the API during the block. Some of them fail."""
    over = threading.Event()

    def flow() -> None:
        contents = ["echo hello", "true", "exit 3"]
        while not over.wait(0.3):
            for content in contents:
                seen.doors.submit(content, timeout=30)

    thread = threading.Thread(target=flow, name="flow", daemon=True)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


def unreadable(seen: MonitoredCluster) -> None:
    """Push invalid messages."""
    seen.redis.lpush("queue:tasks", "this is no task {")


def all_dropped(seen: MonitoredCluster) -> None:
    seen.redis.delete("queue:tasks:dead")


def many_failing(seen: MonitoredCluster) -> None:
    """Submit failing tasks that end over some time."""
    from common.clock import SystemClock
    from common.domain.ids import IdGenerator

    seen.store.submit(
        [Submission.of(content="sleep 1; exit 3", name="fails")] * 120, "test", IdGenerator(SystemClock())
    )
