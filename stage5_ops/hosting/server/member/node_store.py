"""Nodes: requests to the Valkey or the Sentinel of one member, whatever its role is."""

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from redis import Redis, exceptions

from common.domain.errors import Unavailable
from common.redis_client.connect import connect
from common.redis_client.replication import PROGRESS, PROGRESS_DATABASE
from common.store.keys import Keys
from common.store.tasks import TaskStore
from stage5_ops.base.cluster import SERVICE, PrivateAddress
from stage5_ops.system.problems.finding.sentinel_store import is_blind
from stage5_ops.system.problems.servers_store import ExpectedServer, ExpectedServers

ANSWER_WITHIN = 0.5
PROTECTED = "protected"
"""A key beside PROGRESS. All changes after it were confirmed only when a replica had them."""
NOBODY = "nobody"
"""A user that no Valkey has."""


class ValkeyState(NamedTuple):
    """The state of one Valkey."""

    is_primary: bool
    linked: bool
    """Whether it is a replica that has copied its primary, and is connected to it."""
    promotable: bool
    """Whether the Sentinels may make this replica the primary."""
    protected: bool
    """Whether its data has the key PROTECTED."""
    needs_replica: bool
    """Whether, as a primary, it confirms changes only when a replica has them."""
    progress: tuple[int, int]
    """The newest epoch in its data, and the number of changes. Unlike Valkey's offset, it survives a restart."""
    follows: PrivateAddress | None = None
    """The primary that this replica copies, or tries to copy."""
    replicas: int = 0
    unlinked_for: int = 0
    """Seconds since it lost its link. It is not positive if there was none since its start."""


class View(NamedTuple):
    """Which member is the primary, according to one Sentinel. Each failover has a higher epoch."""

    epoch: int
    primary: PrivateAddress
    failing_over: bool = False
    blind: bool = False
    """Whether the Sentinel notices no failure, because its clock has stepped back."""


class Nodes:
    """A request blocks for about ANSWER_WITHIN. A failure raises nothing, because callers look again and repeat."""

    def __init__(self, password: str) -> None:
        self._password = password
        self._clients: dict[tuple[str, int], Redis] = {}

    def close(self) -> None:
        for client in self._clients.values():
            client.close()

    def valkey(self, member: PrivateAddress | str) -> ValkeyState | None:
        """Returns None if it is away, or is loading its data."""
        commands = [("INFO", "replication"), ("EXISTS", PROTECTED), ("HGETALL", PROGRESS)]
        if not (answers := self._send(self._client(member, PROGRESS_DATABASE), commands)):
            return None
        info, protected, changes = answers
        return ValkeyState(
            is_primary=info["role"] == "master",
            linked=info.get("master_link_status") == "up",
            promotable=bool(info.get("slave_priority")),
            protected=bool(protected),
            needs_replica="min_slaves_good_slaves" in info,
            progress=(max(map(int, changes), default=0), sum(map(int, changes.values()))),
            follows=PrivateAddress(info["master_host"], info["master_port"]) if "master_host" in info else None,
            replicas=info["connected_slaves"],
            unlinked_for=info.get("master_link_down_since_seconds", 0),
        )

    def view(self, member: PrivateAddress) -> View | None:
        """Returns None if the member's Sentinel is away."""
        # During a failover, the first answer has the new epoch, but still the old address.
        commands = [("SENTINEL MASTER", SERVICE), ("SENTINEL GET-MASTER-ADDR-BY-NAME", SERVICE)]
        if not (answers := self._send(self._client(member.sentinel), commands)):
            return None
        state, (host, port) = answers
        failing_over = "failover" in str(state["flags"])
        return View(int(state["config-epoch"]), PrivateAddress(host, int(port)), failing_over, is_blind(state))

    def missed_sentinels(self, member: PrivateAddress) -> set[PrivateAddress]:
        """Return the Sentinels that the member's Sentinel counts as voters, but can't reach."""
        (peers,) = self._send(self._client(member.sentinel), [("SENTINEL SENTINELS", SERVICE)]) or [[]]
        return {PrivateAddress(peer["ip"], int(peer["port"])) for peer in peers if "s_down" in peer["flags"]}

    def has_forgotten(self, member: PrivateAddress, namespace: str, directory_id: str) -> bool:
        """Return whether this Valkey lists a data directory as a former member; False if it is away."""
        with suppress(Unavailable):
            return directory_id in ExpectedServers(TaskStore(self._client(member), Keys(namespace))).forgotten()
        return False

    def servers(self, member: PrivateAddress | str, namespace: str) -> list[ExpectedServer]:
        """Return the members in this Valkey's list of servers; none if it is away."""
        with suppress(Unavailable):
            servers = ExpectedServers(TaskStore(self._client(member), Keys(namespace))).all()
            return [server for server in servers if server.private_address]
        return []

    def set_promotable(self, member: PrivateAddress, promotable: bool) -> None:
        self._send(self._client(member), [("CONFIG SET", "replica-priority", 100 if promotable else 0)])

    def allow_copying(self, member: PrivateAddress, primary: PrivateAddress | None) -> None:
        """Name the only primary to which its Valkey can make a new link."""
        self._send(self._client(member), [("CONFIG SET", "masteruser", str(primary or NOBODY))])

    def set_needs_replica(self, member: PrivateAddress, needed: bool) -> None:
        self._send(self._client(member), [("CONFIG SET", "min-replicas-to-write", int(needed))])

    def set_protected(self, member: PrivateAddress, protected: bool) -> None:
        change = ("SET", PROTECTED, 1) if protected else ("DEL", PROTECTED)
        self._send(self._client(member, PROGRESS_DATABASE), [("HINCRBY", PROGRESS, 0, 1), change])

    def demote(self, member: PrivateAddress, primary: PrivateAddress) -> None:
        """Make it a replica, and disconnect its clients, so that they look for the primary."""
        self._send(self._client(member), [("REPLICAOF", *primary), ("CLIENT", "KILL", "TYPE", "normal")])

    def fail_over(self, member: PrivateAddress) -> bool:
        """Ask the member's Sentinel to choose another primary now. Returns whether it has begun."""
        return bool(self._send(self._client(member.sentinel), [("SENTINEL", "FAILOVER", SERVICE)]))

    def _client(self, address: PrivateAddress | str, database: int = 0) -> Redis:
        if (key := (str(address), database)) not in self._clients:
            url = f"redis://:{self._password}@{address}/{database}"
            self._clients[key] = connect(url, repeats=0, answer_within=ANSWER_WITHIN)
        return self._clients[key]

    @staticmethod
    def _send(client: Any, commands: Sequence[Sequence[Any]]) -> list[Any]:
        with suppress(exceptions.RedisError, OSError), client.pipeline(transaction=False) as pipe:
            for command in commands:
                pipe.execute_command(*command)
            return list(pipe.execute())
        return []
