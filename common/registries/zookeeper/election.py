"""Leader election in ZooKeeper: the candidate with the lowest ephemeral node leads.

Each candidacy creates a new node. The id of the transaction that created it (czxid) is the epoch, because it
increases with every term. A ZooKeeper that has lost its data counts from the start, so an offset is then added.
"""

import re
from collections.abc import Callable

from common.clock import Clock
from common.registries.base.campaign import Leadership
from common.registries.base.polling import unique_token
from common.registries.zookeeper.client import Node, ZooKeeperClient

VALID_SESSION_FRACTION = 2 / 3
"""The part of a session for which leadership is certain. A lost connection ends it earlier."""

_SEQUENCE_NUMBER = re.compile(r"-(\d{10})$", re.ASCII)
_EPOCH_OFFSET = re.compile(rb"\d{1,15}")


class Election:
    """A candidate's node."""

    def __init__(
        self, client: ZooKeeperClient, election: str, candidate: str, on_change: Callable[[], None], clock: Clock
    ) -> None:
        self._client = client
        self._clock = clock
        self._election_name = election
        self._candidate_name = candidate
        self._on_node_change = lambda _event: on_change()
        self._choose_new_prefix()

    def try_to_lead(self) -> Leadership | None:
        """Take part in the election. Returns the leadership if this candidate has the lowest node, otherwise None."""
        sent_at = self._clock.monotonic()
        session = self._client.session()
        paths = _candidate_paths(self._client, self._election_name, self._on_node_change)
        own_path = next((path for path in paths if path.startswith(self._path_prefix)), None)
        if own_path is None:
            # ZooKeeper appends the next number to the name. The next call finds the node, even if this reply is lost.
            self._client.create(self._path_prefix, self._candidate_name.encode(), sequence=True)
            return None
        *lower_nodes, own_node = self._client.read_many(paths[: paths.index(own_path) + 1], self._on_node_change)
        if own_node is None or own_node.session_id != session.id:
            # The node is gone, or belongs to an expired session. The next call creates a new one.
            self._choose_new_prefix()
            return None
        if any(node and node.session_id for node in lower_nodes):
            # A live candidate has a lower number.
            return None
        # The epoch is the id of the transaction that created the node, so each leader has a larger one.
        epoch = _epoch_of(self._client, self._election_name, own_node)
        return Leadership(epoch, valid_until=sent_at + VALID_SESSION_FRACTION * session.timeout)

    def resign(self) -> None:
        # The prefix stays, so that we recognize a deleted node if ZooKeeper is restored from a backup.
        for path in _candidate_paths(self._client, self._election_name):
            if path.startswith(self._path_prefix):
                self._client.delete(path)

    def _choose_new_prefix(self) -> None:
        self._path_prefix = f"/{self._election_name}/election/{self._candidate_name}-{unique_token()}-"


def leader_of(client: ZooKeeperClient, election: str) -> tuple[str, int] | None:
    """Return the first candidate and its epoch."""
    first = next(iter(election_nodes(client, election).values()), None)
    return (first.data.decode(errors="replace"), _epoch_of(client, election, first)) if first else None


def raise_epochs(client: ZooKeeperClient, election: str, above: int) -> None:
    """Make the epochs of all later terms larger than `above`, unless they are already."""
    leader = leader_of(client, election)
    if leader and leader[1] < above:
        client.write(f"/{election}/election", str(above).encode())


def _epoch_of(client: ZooKeeperClient, election: str, candidate: Node) -> int:
    """Return a candidate's epoch: the id of the transaction that created its node, plus an offset.

    The offset is normally 0. A ZooKeeper that has lost its data numbers its transactions from the start again.
    An offset is then stored in the election's parent node, so that new epochs are still larger than old ones.
    """
    (parent,) = client.read_many([f"/{election}/election"])
    offset = int(parent.data) if parent and _EPOCH_OFFSET.fullmatch(parent.data) else 0
    return offset + candidate.creation_zxid


def election_nodes(client: ZooKeeperClient, election: str) -> dict[str, Node]:
    """Return the candidates' nodes by name, lowest first. Nodes that were created by hand are ignored."""
    paths = _candidate_paths(client, election)
    nodes = zip(paths, client.read_many(paths), strict=True)
    return {path.rpartition("/")[2]: node for path, node in nodes if node and node.session_id}


def _candidate_paths(
    client: ZooKeeperClient, election: str, watch: Callable[[object], None] | None = None
) -> list[str]:
    """Return the paths of the candidates' nodes in order."""
    parent = f"/{election}/election"
    numbered = [
        (number[1], name) for name in client.children(parent, watch) if (number := _SEQUENCE_NUMBER.search(name))
    ]
    return [f"{parent}/{name}" for _, name in sorted(numbered)]
