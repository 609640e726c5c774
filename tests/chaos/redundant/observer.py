"""Asks the servers whether a role has all its members again, and which of them matters most."""

from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

import urllib3
from kafka import KafkaAdminClient
from kafka.errors import KafkaError
from redis import Redis, RedisError

from common.contracts import Registry
from common.domain.errors import Unavailable
from common.rpc.providers import TASK_MANAGER, provider_group
from dts_tools.lab.until import until
from tests.chaos.redundant.hosts import latest_peer
from tests.chaos.redundant.members import Member
from tests.chaos.redundant.system import System
from tests.chaos.redundant.three_servers import PARTS
from tests.stage5.deploy.brokers import Node

WITHIN = 300.0


class Observer:
    """Its methods block, and raise WaitTimeout."""

    def __init__(self, system: System, registry: Registry) -> None:
        self._system = system
        self._registry = registry

    def wait_until_complete(self, role: str) -> None:
        """Only then may the next member fail."""
        if role == "server":
            for part in PARTS:
                self.wait_until_complete(part)
            return
        checks: dict[str, Callable[[], object]] = {
            "zookeeper": lambda: self._all_nodes_serve("zookeeper"),
            "kafka": self._all_brokers_are_in_sync,
            "redis": self._master,
            "sentinel": self._master,
            "manager": lambda: self._all_are_registered("manager", provider_group(TASK_MANAGER)),
            "scheduler": lambda: self._all_are_registered("scheduler", "live-schedulers"),
            "api": self._all_apis_are_ready,
            "agent": lambda: self._all_are_registered("agent", "live-agents"),
        }
        _patiently(checks[role], f"each {role} to be ready")

    def most_needed(self, role: str) -> Member:
        """Return the member that leads, or that its most important client uses."""
        choices: dict[str, Callable[[], Member]] = {
            "leader": self._leader,
            "standby": self._standby,
            "redis": self._master,
            "server": self._master,
            "replica": self._replica,
            "kafka": self._partition_leader,
            "zookeeper": lambda: self._used_by(self._leader().host.network, role),
            # Clients ask the Sentinels in the order of the URL.
            "sentinel": lambda: self._system.members["sentinel-1"],
            "manager": lambda: self._used_by(self._system.members["agent-1"].host.network, role),
            "api": lambda: self._used_by(self._system.router, role),
            "agent": lambda: self._system.members["agent-1"],
        }
        return _patiently(choices[role], f"the {role} that is in use")

    def problems(self) -> list[str]:
        """Return the summaries of the problems that `dts status` shows."""
        with self._system.client() as client:
            try:
                return [problem["summary"] for problem in client.problems()]
            except Unavailable as error:
                return [str(error)]

    def needed_by(self, client: Member, role: str) -> Member:
        """Return the member of a role that this client needs most."""
        if role in ("kafka", "server", "redis"):
            return self.most_needed(role)
        return _patiently(lambda: self._used_by(client.host.network, role), f"the {role} of {client.name}")

    def _used_by(self, client: Path, role: str) -> Member:
        return self._member_at(latest_peer(client, self._system.ports[role]))

    def _member_at(self, address: str) -> Member:
        found = [member for member in self._system.members.values() if member.host.address == address]
        assert found, f"no member has the address {address!r}"
        return found[0]

    def _leader(self) -> Member:
        leader = self._registry.leader("scheduler")
        assert leader, "no scheduler leads"
        return self._system.members[leader[0]]

    def _standby(self) -> Member:
        leader = self._leader()
        return next(member for member in self._system.with_role("scheduler") if member is not leader)

    def _replica(self) -> Member:
        """Return a server whose Valkey is not the primary; if possible, the one that leads."""
        master = self._master()
        return next(member for member in (self._leader(), *self._system.with_role("server")) if member is not master)

    def _master(self) -> Member:
        """Return the master, if all Sentinels agree on it and it has both replicas."""
        views = [
            self._info(sentinel, "sentinel", "sentinel")["master0"] for sentinel in self._system.with_role("sentinel")
        ]
        address = views[0]["address"]
        for view in views:
            assert (view["status"], view["address"], view["slaves"], view["sentinels"]) == ("ok", address, 2, 3), views
        master = self._member_at(address.partition(":")[0])
        replication = self._info(master, "redis", "replication")
        for replica in ("slave0", "slave1"):
            assert replication.get(replica, {}).get("state") == "online", replication
        return master

    def _info(self, member: Member, role: str, section: str) -> Any:
        with Redis(member.host.address, self._system.ports[role], password=self._system.password) as redis:
            return redis.info(section)

    def _partitions(self) -> dict[str, list[dict[str, Any]]]:
        with closing(KafkaAdminClient(bootstrap_servers=self._system.addresses("kafka"))) as admin:
            return {topic["name"]: topic["partitions"] for topic in admin.describe_topics()}

    def _partition_leader(self) -> Member:
        (dispatches,) = self._partitions()["task-dispatch-topic.agent-1"]
        assert dispatches["leader_id"] > 0, "the partition has no leader"
        return self._system.members[f"kafka-{dispatches['leader_id']}"]

    def _all_brokers_are_in_sync(self) -> bool:
        assert self._all_nodes_serve("kafka"), "a broker does not listen"
        for topic, partitions in self._partitions().items():
            assert all(len(partition["isr_nodes"]) == 3 for partition in partitions), f"{topic} lacks a replica"
        return True

    def _all_nodes_serve(self, role: str) -> bool:
        nodes = [member.process for member in self._system.with_role(role)]
        return all(isinstance(node, Node) and node.serves() for node in nodes)

    def _all_are_registered(self, role: str, group: str) -> bool:
        return len(self._registry.members(group)) == len(self._system.with_role(role))

    def _all_apis_are_ready(self) -> bool:
        with urllib3.PoolManager(retries=False, timeout=10) as pool:
            return all(
                pool.request("GET", f"http://{api}/readyz").status == 200 for api in self._system.addresses("api")
            )


def _patiently[T](ask: Callable[[], T], what: str) -> T:
    def answer() -> T:
        try:
            return ask()
        except (Unavailable, RedisError, KafkaError, urllib3.exceptions.HTTPError) as error:
            raise AssertionError(error) from error

    return until(answer, WITHIN, every=0.5, what=what)
