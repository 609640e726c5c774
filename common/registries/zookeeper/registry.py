"""A registry in ZooKeeper. Members and candidates are ephemeral nodes, which are deleted when their session ends.

    /<group>/<member>                          ephemeral: the member's info, JSON
    /<role>/election                           empty, or a number that is added to the epochs
    /<role>/election/<candidate>-<id>-<n>      ephemeral, sequential: a candidate; the lowest leads

A session is considered valid from the time before a successful request for one of its own nodes. These
requests go through the ensemble's leader (`sync`), because an isolated server still answers.
https://zookeeper.apache.org/doc/current/recipes.html#sc_leaderElection
"""

from collections import deque
from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Any

from kazoo.exceptions import NodeExistsError, NoNodeError

from common.clock import Clock
from common.contracts import MemberInfo
from common.registries.base.campaign import Candidacy
from common.registries.base.expiry import clock_margin
from common.registries.base.info import decode
from common.registries.base.polling import PollingRegistry
from common.registries.base.presence import RegistryEntry
from common.registries.base.watching import GroupView
from common.registries.zookeeper.client import REQUEST_TIMEOUT, Node, Session, Watch, ZooKeeperClient
from common.registries.zookeeper.election import Election, election_nodes, leader_of, raise_epochs

REREAD_INTERVAL = 60.0
"""Seconds after which all members are read again without a notification, because watches can be missed."""


class ZooKeeperRegistry(PollingRegistry):
    """The Registry at `hosts`, like "host:port,host:port/chroot". Connects in the background. Raises BadSetting."""

    # ZooKeeper reports changes at once, and after a reconnect everything is read again.
    campaign_interval = 1.0
    poll_interval = 5.0
    # The session keeps a node alive, and a watch reports its changes.
    lazy_renewal_factor = 16.0

    def __init__(
        self, hosts: str, session: float, clock: Clock, access: Mapping[str, Any] = MappingProxyType({})
    ) -> None:
        super().__init__(session, clock)
        self._link = ZooKeeperClient(hosts, session, self._wake_workers, self._end_all_terms, access)

    def guard(self, check: Callable[[], None]) -> None:
        """Call `check` before each new node of a member or candidate. It raises Unavailable to delay that."""
        self._link.before_create = check

    def leader(self, office: str) -> tuple[str, int] | None:
        self._link.session(timeout=REQUEST_TIMEOUT)
        return leader_of(self._link, office)

    def election(self, office: str) -> Mapping[str, Node]:
        """Return the candidates' nodes by name, lowest first. Raises Unavailable."""
        self._link.session(timeout=REQUEST_TIMEOUT)
        return election_nodes(self._link, office)

    def raise_epochs(self, office: str, above: int) -> None:
        """Make the epochs of all later terms larger than `above`. Raises Unavailable."""
        raise_epochs(self._link, office, above)

    def members(self, group: str) -> Mapping[str, MemberInfo]:
        self._link.session(timeout=REQUEST_TIMEOUT)
        return super().members(group)

    def _create_entry(self, group: str, member: str, boot_id: str, text: bytes) -> RegistryEntry:
        return _Presence(self._link, f"/{group}/{member}", boot_id, text, self._on_node_changed, clock=self._clock)

    def _create_view(self, group: str, on_change: Callable[[], None] | None) -> GroupView:
        return _View(self._link, f"/{group}", on_change, self._clock)

    def _create_candidacy(self, election: str, candidate: str, on_change: Callable[[], None]) -> Candidacy:
        return Election(self._link, election, candidate, on_change, self._clock)

    def _on_node_changed(self, _event: Any) -> None:
        """Called when somebody has changed or deleted the node of a registration."""
        self._wake_workers()

    def _disconnect(self) -> None:
        self._link.close()


class _Presence:
    """The node of a boot. It replaces any other node at its path, except that of a later boot."""

    def __init__(
        self, client: ZooKeeperClient, path: str, boot_id: str, data: bytes, watch: Watch, *, clock: Clock
    ) -> None:
        self._client = client
        self._path = path
        self._on_node_change = watch
        self._clock = clock
        self._boot_id = boot_id
        self._data = data
        self._registered_before = False

    def renew(self) -> float | None:
        """Ensure that our node exists. Returns until when it is valid (monotonic time), or None if it was taken."""
        # After creating the node, the loop reads it again, because only a read sets the watch.
        while True:
            sent_at = self._clock.monotonic()
            session = self._client.session()
            node = self._client.read(self._path, self._on_node_change)
            # Before our first registration, another process's node is just a leftover. It is replaced below.
            if self._registered_before and node and self._belongs_to_other_boot(node):
                # This member was started again, and the new process has taken the node.
                return None
            if node and self._is_ours(node, session):
                self._registered_before = True
                return sent_at + session.timeout - clock_margin(session.timeout)
            if self._create_or_replace(node):
                self._registered_before = True

    def remove(self) -> None:
        session = self._client.session()
        node = self._client.read(self._path)
        if node is None:
            return
        if node.data == self._data or (node.session_id == session.id and not self._belongs_to_other_boot(node)):
            self._client.delete(self._path)

    def _is_ours(self, node: Node, session: Session) -> bool:
        return node.session_id == session.id and node.data == self._data

    def _belongs_to_other_boot(self, node: Node) -> bool:
        """Return whether another process wrote the node. Each process gets a new boot id when it starts."""
        # For a node without a boot id, the result is False.
        boot_id = decode(node.data).get("boot", self._boot_id)
        return bool(boot_id != self._boot_id)

    def _create_or_replace(self, node: Node | None) -> bool:
        """Write the ZooKeeper node that registers this member. Returns False if another client interfered."""
        try:
            if node is None:
                self._client.create(self._path, self._data)
            else:
                # The existing node is not ours: an expired session, another process or a person created it.
                self._client.replace(self._path, self._data)
        except NodeExistsError, NoNodeError:
            return False
        return True


class _View:
    """The members of a group. The info of each is read when it joins, and again after each change."""

    def __init__(self, client: ZooKeeperClient, path: str, on_change: Callable[[], None] | None, clock: Clock) -> None:
        self._client = client
        self._path = path
        self._clock = clock
        self._on_change = on_change
        self._children_watch = (lambda _event: on_change()) if on_change else None
        self._cached: dict[str, MemberInfo] = {}
        self._changed_paths: deque[str | None] = deque()
        """Paths of nodes that may have changed; None means all. kazoo's thread appends to it."""
        self._all_read_at = 0.0

    def read_members(self) -> Mapping[str, MemberInfo]:
        # A watch may begin before the first connection.
        self._client.session()
        names = self._client.children(self._path, self._children_watch)
        # Stored before the next request, because each change is notified only once.
        self._cached = self._unchanged_members()
        unread = [name for name in names if name not in self._cached]
        watch = self._on_member_changed if self._on_change else None
        nodes = self._client.read_many([f"{self._path}/{name}" for name in unread], watch)
        read = {name: decode(node.data) for name, node in zip(unread, nodes, strict=True) if node}
        known = self._cached | read
        self._cached = {name: known[name] for name in names if name in known}
        return self._cached

    def close(self) -> None:
        pass

    def _on_member_changed(self, event: Any) -> None:
        self._changed_paths.append(event.path)
        if self._on_change:
            self._on_change()

    def _unchanged_members(self) -> dict[str, MemberInfo]:
        """Return the members that need not be read again. Later changes trigger the new watch."""
        changed = [self._changed_paths.popleft() for _ in range(len(self._changed_paths))]
        now = self._clock.monotonic()
        if None in changed or now >= self._all_read_at + REREAD_INTERVAL:
            self._all_read_at = now
            return {}
        changed_names = {str(path).rpartition("/")[2] for path in changed}
        return {name: info for name, info in self._cached.items() if name not in changed_names}
