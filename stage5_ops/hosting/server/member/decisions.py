"""The decisions of a member, as functions that depend only on their arguments and change nothing.

`own` is the state of the member's Valkey, `view` is that of its Sentinel, and `primary` is the state of the Valkey
that this view names. docs/adr/0030-servers-replicate-their-own-store.md has the reasons.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from stage5_ops.base.cluster import PrivateAddress
from stage5_ops.hosting.server.member.configuration import DOWN_AFTER_MS
from stage5_ops.hosting.server.member.node_store import ValkeyState, View

ELIGIBLE_FOR = 10 * DOWN_AFTER_MS / 1000
"""While the primary answers, the Sentinels promote no replica that lost its link more seconds ago."""
REPLICAS_FOR_FAILOVER = 2
"""After a failover, the new primary needs a replica, too."""


@dataclass(frozen=True, slots=True)
class Cluster:
    """A member's address, and its peers.

    A lookup returns None if the peer is away. That takes half a second, so a decision looks up only what it needs.
    """

    address: PrivateAddress
    peers: Sequence[PrivateAddress]
    state_of: Callable[[PrivateAddress], ValkeyState | None]
    view_of: Callable[[PrivateAddress], View | None]

    def peer_states(self) -> list[ValkeyState]:
        return [state for peer in self.peers if (state := self.state_of(peer))]

    def peer_views(self) -> list[View]:
        return [view for peer in self.peers if (view := self.view_of(peer))]


class Protection(Enum):
    """The two steps that turn failover on, and the two that turn it off, in their order."""

    REQUIRE_REPLICA = auto()
    PROTECT = auto()
    UNPROTECT = auto()
    WORK_ALONE = auto()


def start_obstacle(views: Sequence[View], cluster: Cluster, *, has_data: bool, sole_primary: bool) -> str:
    """Return why Valkey must not start with the role in the newest of these views; '' if it may."""
    if not views:
        return "no Sentinel answers"
    if max(views).primary != cluster.address or not cluster.peers:
        return ""
    if not has_data:
        return (
            "it was the primary, but has no data, so another server must take over first. "
            "If none does, see `dts docs server#back-to-one-server`"
        )
    if sole_primary:
        return ""
    if 2 * len(views) <= len(cluster.peers) + 1:
        return "it was the primary, and too few servers answer to confirm that it still is. Start the others"
    peers, failing_over = cluster.peer_states(), any(view.failing_over for view in views)
    replaced = any(peer.is_primary or peer.progress[0] > max(views).epoch for peer in peers)
    if replaced or (failing_over and any(peer.promotable for peer in peers)):
        return "another server is taking over as the primary"
    return ""


def was_replaced(view: View, primary_in: int | None) -> bool:
    """Return whether the primary of epoch `primary_in` must follow the other member that its Sentinel names."""
    # Without a newer epoch, it has just been promoted, and its own Sentinel does not know that yet.
    return primary_in is not None and view.epoch > primary_in


def protection_step(own: ValkeyState, cluster: Cluster) -> Protection | None:
    """Return a primary's next step. Changes must wait for a replica as long as any replica can be promoted."""
    if len(cluster.peers) >= REPLICAS_FOR_FAILOVER:
        if own.needs_replica:
            return None if own.protected else Protection.PROTECT
        linked = sum(peer.linked for peer in cluster.peer_states())
        return Protection.REQUIRE_REPLICA if linked >= REPLICAS_FOR_FAILOVER else None
    if not own.needs_replica:
        return None
    if own.protected and cluster.peers:
        return Protection.UNPROTECT
    unprotected = sum(peer.linked and not (peer.protected or peer.promotable) for peer in cluster.peer_states())
    return Protection.WORK_ALONE if unprotected == len(cluster.peers) else None


def must_give_way(own: ValkeyState, cluster: Cluster) -> bool:
    """Return whether a primary must ask for a failover: too few members can copy it, because they are ahead of it."""
    if len(cluster.peers) < REPLICAS_FOR_FAILOVER or not own.needs_replica or own.replicas:
        return False
    states = cluster.peer_states()
    ahead = [peer for peer in states if peer.progress > own.progress and not peer.linked]
    stuck = len(states) - len(ahead) < len(cluster.peers) - 1 and any(peer.promotable for peer in ahead)
    return stuck and not any(view.failing_over for view in cluster.peer_views())


def may_hand_over(own: ValkeyState | None, cluster: Cluster) -> bool:
    """Return whether a member that has stopped its Valkey may ask for a failover, in which any peer can be chosen."""
    if not (own and own.is_primary and own.protected):
        return False
    states = cluster.peer_states()
    return len(states) == len(cluster.peers) and len({peer.progress for peer in states}) == 1


def missed_promotion(own: ValkeyState, view: View, cluster: Cluster) -> bool:
    """Return whether a replica was promoted just before a power cut, and has started with its earlier role."""
    named = own.protected and view.primary == cluster.address
    return named and max([view, *cluster.peer_views()]).primary == cluster.address


def may_copy(own: ValkeyState, view: View, primary: ValkeyState | None, cluster: Cluster) -> bool:
    """Return whether a replica may link to the primary.

    A new primary changes nothing without a replica, and gets none until it is known to have all changes.
    """
    if not (primary and primary.is_primary and own.follows == view.primary):
        return False
    if own.protected and primary.needs_replica and own.progress > primary.progress:
        return False
    if not primary.needs_replica or primary.progress[0] >= view.epoch:
        return True
    # A member that follows the new primary confirms nothing more for the old one.
    others = [cluster.state_of(peer) for peer in cluster.peers if peer != view.primary]
    agree = [bool(peer and peer.follows == view.primary and peer.progress <= primary.progress) for peer in others]
    return agree.count(False) <= 1


def may_be_promoted(own: ValkeyState, view: View, primary: ValkeyState | None, cluster: Cluster) -> bool:
    """Return whether the Sentinels may choose this replica.

    Two members have each confirmed change. So if at most one is away, the most advanced one has them all.
    """
    if not own.protected:
        return False
    if primary and primary.is_primary and own.progress <= primary.progress:
        return own.linked
    states = [primary if peer == view.primary else cluster.state_of(peer) for peer in cluster.peers]
    return states.count(None) <= 1 and all(peer.progress <= own.progress for peer in states if peer)


def unlinked_too_long(own: ValkeyState, primary: ValkeyState | None) -> bool:
    """Return whether the Sentinels skip this replica even if it is promotable."""
    return bool(primary and primary.is_primary and own.unlinked_for > ELIGIBLE_FOR)
