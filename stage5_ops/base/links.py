"""Lets a scheduler or task-manager that has lost a server leave its work to another one.

Nothing works without Redis. But joined agents need no Kafka, and other agents need only some of its brokers.
So a process that has lost a broker goes on, unless another process of its role reaches everything.
"""

import socket
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from common.contracts import Closeable, MemberInfo, Queue
from common.process.logs import secret_masker
from common.process.service import PAUSE_AFTER_ERROR, Service
from common.startup.link_reports import GROUP, LinkReports
from common.startup.resources import Resources
from stage2_zk.scheduler.links import REDIS, LinkCheck, Links

KAFKA = "Kafka"
REPORT_INTERVAL = 1.0
"""Seconds between two checks whether the report has changed."""


class ComparedLinks(Links):
    """Also checks Kafka, and reports its links to the other processes and to `dts status`."""

    def __init__(self, resources: Resources, role: str) -> None:
        super().__init__(resources)
        settings = resources.settings
        self._uses_kafka = bool(settings.kafka and not settings.bus)
        if self._uses_kafka:
            self.checks.append(LinkCheck(KAFKA, _create_kafka_request(resources), resources.clock))
        self._reporter = LinkReporter(resources, role, self.checks)
        if self.checks:
            self.services = [*self.checks, self._reporter]

    def may_work(self) -> bool:
        lost = {check.server for check in self.checks if check.is_lost()}
        if REDIS in lost:
            return False
        return not (lost and self._reporter.has_healthy_peer)

    def may_serve(self) -> bool:
        """Return whether a task-manager should get calls, which need only Redis. Never blocks.

        If no other one is healthy, it stays, so that its answers tell the callers what is wrong.
        """
        has_lost_redis = any(check.server == REDIS and check.is_lost() for check in self.checks)
        return not (has_lost_redis and self._reporter.has_healthy_peer)

    def yielding(self, reader: Service, queue: Queue[Any]) -> Service:
        """Return the service to run in place of a task-manager's reader of this queue."""
        return YieldingReader(reader, queue, self) if self._uses_kafka else reader


class LinkReporter(Service):
    """Keeps the results of the checks in the registry. While one fails, it also reads those of the other processes."""

    name = "link-reporter"

    def __init__(self, resources: Resources, role: str, checks: list[LinkCheck]) -> None:
        self._resources = resources
        self._role = role
        self._checks = checks
        self._member = f"{role}:{resources.member}"
        self._reported: MemberInfo = {}
        self._registration: Closeable | None = None
        self.has_healthy_peer = False
        """Whether this process has a failing check, and another one of its role has none."""

    def step(self) -> float:
        # A process stops being healthy some seconds before it has lost the server. So when a server fails for all
        # processes, none of them still finds a healthy peer by then, and the leader stays.
        is_healthy = all(check.has_answered for check in self._checks)
        self._report(is_healthy, {check.server: check.error for check in self._checks if check.is_lost()})
        self.has_healthy_peer = not is_healthy and self._find_healthy_peer()
        return REPORT_INTERVAL

    def close(self) -> None:
        if self._registration:
            self._registration.close()
        self._registration = None

    def _report(self, is_healthy: bool, lost: Mapping[str, str]) -> None:
        # The texts of network errors vary. Only another state or another refusal is worth a new registration.
        refusals = {check.server: check.refusal for check in self._checks if check.server in lost}
        state = {"healthy": is_healthy, "lost": refusals}
        if state == self._reported:
            return
        resources = self._resources
        mask = secret_masker(resources.settings.secrets())
        errors = {server: mask(error) for server, error in lost.items()}
        report = {"boot": resources.boot_id, "host": socket.gethostname(), "healthy": is_healthy, "lost": errors}
        self.close()
        self._registration = resources.registry.register(GROUP, self._member, report)
        self._reported = state

    def _find_healthy_peer(self) -> bool:
        return LinkReports(self._resources.registry, self._role).has_healthy_peer(self._resources.member)


class YieldingReader(Service):
    """Runs a service that reads a shared queue of Kafka, but only while its process may work.

    Otherwise it leaves the consumer group, so that the other task-managers get its partitions.
    """

    def __init__(self, reader: Service, queue: Queue[Any], links: Links) -> None:
        self.name = reader.name
        self._reader = reader
        self._queue = queue
        self._links = links

    def step(self) -> float:
        if not self._links.may_work():
            # The queue joins its group again when it is next read.
            self._queue.close()
            return PAUSE_AFTER_ERROR
        if any(check.server == REDIS and check.error for check in self._links.checks):
            # The reader would wait ten seconds for a silent Redis, and keep its partitions for that long.
            return PAUSE_AFTER_ERROR
        return self._reader.step()

    def close(self) -> None:
        self._reader.close()


def _create_kafka_request(resources: Resources) -> Callable[[], None]:
    # Imported here, because loading the Kafka client takes time.
    from common.queues.kafka.access import kafka_access
    from common.queues.kafka.client.connections import KafkaConnections
    from common.queues.kafka.reach import ask_each_broker

    settings = resources.settings
    # Connections of its own, so that its wait for a silent broker delays no other service.
    connections = resources.close_later(KafkaConnections(settings.kafka, resources.member, kafka_access(settings)))
    return partial(ask_each_broker, connections)
