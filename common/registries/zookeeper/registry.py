"""A registry in ZooKeeper. Members and candidates are ephemeral nodes, which are deleted when their session ends.

    /<group>/<member>                          ephemeral: the member's info, JSON
    /<office>/election                         empty, or a number that is added to the epochs
    /<office>/election/<candidate>-<id>-<n>    ephemeral, sequential: a candidate; the lowest leads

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
from common.contracts import Info
from common.registries.campaign import Candidacy
from common.registries.expiry import clock_margin
from common.registries.info import decode
from common.registries.polling import PollingRegistry
from common.registries.presence import RegistryEntry
from common.registries.watching import GroupView
from common.registries.zookeeper.client import REQUEST_TIMEOUT, Node, Session, Watch, ZooKeeperClient
from common.registries.zookeeper.election import Election, election_nodes, leader_of, raise_epochs

REREAD_INTERVAL = 60.0
"""Seconds after which all members are read again without a notification, because watches can be missed."""


class ZooKeeperRegistry(PollingRegistry):
    """The registry at `hosts`, like "host:port,host:port/chroot". Connects in the background. Raises BadSetting."""

    # ZooKeeper reports changes at once, and after a reconnect everything is read again.
    campaign_interval, poll_interval = 1.0, 5.0
    # The session keeps a node alive, and a watch reports its changes.
    lazy_renewal_factor = 16.0

    def __init__(
        self, hosts: str, session: float, clock: Clock, access: Mapping[str, Any] = MappingProxyType({})
    ) -> None:
        super().__init__(session, clock)
        self._link = ZooKeeperClient(hosts, session, self._wake_all, self._mark_all_uncertain, access)

    def guard(self, check: Callable[[], None]) -> None:
        """Call `check` before each new node of a member or candidate. It raises Unavailable to delay that. Internal."""
        self._link.before_create = check

    def leader(self, office: str) -> tuple[str, int] | None:
        self._link.session(timeout=REQUEST_TIMEOUT)
        return leader_of(self._link, office)

    def election(self, office: str) -> Mapping[str, Node]:
        """Return the candidates' nodes by name, lowest first. Raises Unavailable. Internal."""
        self._link.session(timeout=REQUEST_TIMEOUT)
        return election_nodes(self._link, office)

    def raise_epochs(self, office: str, above: int) -> None:
        """Make the epochs of all later terms larger than `above`. Raises Unavailable. Internal."""
        raise_epochs(self._link, office, above)

    def members(self, group: str) -> Mapping[str, Info]:
        self._link.session(timeout=REQUEST_TIMEOUT)
        return super().members(group)

    def _create_entry(self, group: str, member: str, boot_id: str, text: bytes) -> RegistryEntry:
        return _Presence(self._link, f"/{group}/{member}", boot_id, text, self._changed, clock=self._clock)

    def _create_view(self, group: str, hint: Callable[[], None] | None) -> GroupView:
        return _View(self._link, f"/{group}", hint, self._clock)

    def _create_candidacy(self, office: str, candidate: str, hint: Callable[[], None]) -> Candidacy:
        return Election(self._link, office, candidate, hint, self._clock)

    def _changed(self, _event: Any) -> None:
        """Called when somebody has changed or deleted the node of a registration."""
        self._wake_all()

    def _disconnect(self) -> None:
        self._link.close()


class _Presence:
    """The node of a boot. It replaces any other node at its path, except that of a later boot."""

    def __init__(
        self, link: ZooKeeperClient, path: str, boot_id: str, text: bytes, watch: Watch, *, clock: Clock
    ) -> None:
        self._link, self._path, self._watch, self._clock = link, path, watch, clock
        self._boot_id, self._text = boot_id, text
        self._registered_before = False

    def renew(self) -> float | None:
        """Create the node if this session lacks it. Returns until when it is certain to exist.

        The time is monotonic. Returns None if a later boot owns the node.
        """
        while True:
            sent = self._clock.monotonic()
            session = self._link.session()
            found = self._link.read(self._path, self._watch)
            if self._registered_before and found and self._is_later(found):
                return None
            if found and self._is_ours(found, session):
                self._registered_before = True
                return sent + session.timeout - clock_margin(session.timeout)
            # The new node is read again, because only an existing one can be watched.
            self._registered_before |= self._create_or_replace(found)

    def remove(self) -> None:
        session = self._link.session()
        found = self._link.read(self._path)
        if found and (found.data == self._text or (found.session_id == session.id and not self._is_later(found))):
            self._link.delete(self._path)

    def _is_ours(self, found: Node, session: Session) -> bool:
        return found.session_id == session.id and found.data == self._text

    def _is_later(self, found: Node) -> bool:
        return bool(decode(found.data).get("boot", self._boot_id) != self._boot_id)

    def _create_or_replace(self, found: Node | None) -> bool:
        """Create or replace the node. Returns False if it was changed meanwhile."""
        try:
            if found is None:
                self._link.create(self._path, self._text)
            else:
                # It belongs to an expired session or another boot, or was created by hand.
                self._link.replace(self._path, self._text)
        except (NodeExistsError, NoNodeError):
            return False
        return True


class _View:
    """The members of a group. The info of each is read when it joins, and again after each change."""

    def __init__(self, link: ZooKeeperClient, path: str, hint: Callable[[], None] | None, clock: Clock) -> None:
        self._link, self._path, self._clock = link, path, clock
        self._hint = hint
        self._woken = (lambda _event: hint()) if hint else None
        self._known: dict[str, Info] = {}
        self._changed: deque[str | None] = deque()
        """Paths of nodes that may have changed; None means all. kazoo's thread appends to it."""
        self._read_at = 0.0

    def read_members(self) -> Mapping[str, Info]:
        # A watch may begin before the first connection.
        self._link.session()
        names = self._link.children(self._path, self._woken)
        # Stored before the next request, because each change is notified only once.
        self._known = self._still_known()
        unread = [name for name in names if name not in self._known]
        nodes = self._link.read_many([f"{self._path}/{name}" for name in unread], self._hint and self._note)
        read = {name: decode(node.data) for name, node in zip(unread, nodes, strict=True) if node}
        known = self._known | read
        self._known = {name: known[name] for name in names if name in known}
        return self._known

    def close(self) -> None:
        pass

    def _note(self, event: Any) -> None:
        self._changed.append(event.path)
        if self._hint:
            self._hint()

    def _still_known(self) -> dict[str, Info]:
        """Return the members that need not be read again. Later changes trigger the new watch."""
        changed = [self._changed.popleft() for _ in range(len(self._changed))]
        now = self._clock.monotonic()
        if None in changed or now >= self._read_at + REREAD_INTERVAL:
            self._read_at = now
            return {}
        old = {str(path).rpartition("/")[2] for path in changed}
        return {name: info for name, info in self._known.items() if name not in old}
