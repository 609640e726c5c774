"""Ping: requests DTS_PING_URL while dts works, so that another service notices when it stops."""

import logging
import os
import threading
from urllib.parse import urlsplit

from common.contracts import Registry
from common.domain.term import Term
from common.domain.tracing import as_server
from common.process.service import Service
from common.store.tasks import TaskStore
from stage2_zk.scheduler.live_agents import AGENT_GROUP
from stage5_ops.automation.notifications.delivery.addresses import parse_networks
from stage5_ops.automation.notifications.delivery.proxies import Proxies
from stage5_ops.automation.notifications.delivery.webhooks import NotSent, WebhookClient
from stage5_ops.base.store.leases import StoredLease
from stage5_ops.system.problems.finding.survey import API_DOWN, KAFKA_DOWN
from stage5_ops.system.problems.outside.store import check_writable, first_due_schedule
from stage5_ops.system.problems.store import ProblemStore

log = logging.getLogger("dts.ping")

INTERVAL, RECHECK_INTERVAL, WITHIN = 60.0, 5.0, 15.0
"""Seconds between two pings, between two checks while dts does not work, and for the answer."""
ALL_ADDRESSES = ("0.0.0.0/0", "::/0")
"""An admin sets this URL, unlike those of notifications."""


class Ping(Service):
    """A service of the leader's term."""

    name = "ping"

    def __init__(self, url: str, store: TaskStore, registry: Registry, term: Term) -> None:
        self._url, self._store, self._registry, self._term = url, store, registry, term
        proxies = Proxies(os.environ, [urlsplit(url).hostname or ""])
        self._client = WebhookClient(parse_networks(ALL_ADDRESSES), proxies, WITHIN)
        self._first_due: object = None
        self._last_obstacle = self._logged = ""

    def step(self) -> float:
        check_writable(self._store)
        before, self._last_obstacle = self._last_obstacle, self._obstacle()
        if self._last_obstacle:
            # Only the second time, because a task-manager may start a moment after the scheduler.
            if before:
                self._log(f"is not requested, because {self._last_obstacle}")
            return RECHECK_INTERVAL
        # The end of a term must not wait for a slow answer.
        threading.Thread(target=as_server(self._request), name="ping-request", daemon=True).start()
        return INTERVAL

    def _obstacle(self) -> str:
        """Return why nothing would start now; '' if dts works."""
        if hold := self._store.hold():
            return hold.reason
        if not self._registry.members("live-managers"):
            return "no task-manager is running"
        if self._schedules_stalled():
            return "the leader does not handle the schedules that are due"
        if reason := self._why_no_agent_is_reachable():
            return reason
        return "this scheduler no longer leads" if self._term.lost.is_set() else ""

    def _why_no_agent_is_reachable(self) -> str:
        """Returns '' if a task can reach some agent, or if dts works and all agents are off."""
        stored = self._store.leases(self._store.agents())
        leases = {name: StoredLease(fields) for name, fields in stored.items() if fields}
        cordoned = self._store.cordoned_agents()
        if any(lease.joined and not lease.unready and name not in cordoned for name, lease in leases.items()):
            # Joined agents need neither Kafka nor a registration.
            return ""
        problems = {problem.id for problem in ProblemStore(self._store).read().listed().problems}
        if KAFKA_DOWN in problems:
            return "Kafka is unavailable"
        if not leases:
            return "the API does not answer the joined agents" if API_DOWN in problems else ""
        direct = {name for name, lease in leases.items() if not lease.joined}
        if direct and direct.isdisjoint(self._registry.members(AGENT_GROUP)):
            return "all running agents are missing from the registry"
        return ""

    def _schedules_stalled(self) -> bool:
        """Return whether the schedule that was due first at the last check is still due."""
        before, due = self._first_due, first_due_schedule(self._store)
        self._first_due = due
        return bool(due) and due == before

    def _request(self) -> None:
        try:
            status = self._client.get(self._url, {"User-Agent": "dts"}).status
        except NotSent as error:
            self._log(f"failed: {error}")
        else:
            hint = "; redirects are not followed" if status // 100 == 3 else ""
            self._log("" if status // 100 == 2 else f"failed: it answered {status}{hint}")

    def _log(self, failure: str) -> None:
        if failure and failure != self._logged:
            log.warning("DTS_PING_URL %s", failure)
        elif self._logged and not failure:
            log.info("DTS_PING_URL works again")
        self._logged = failure
