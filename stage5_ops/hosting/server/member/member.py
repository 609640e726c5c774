"""Member: runs a server's Sentinel, and gives its Valkey the right role and settings. Internal.

The Sentinels elect the primary. A member only keeps its own Valkey from being chosen, or from starting as the primary,
while it may lack a confirmed change, and from copying a primary that may lack one.
docs/adr/0030-servers-replicate-their-own-store.md has the reasons.
"""

import logging
import threading
import time
from collections.abc import Mapping
from typing import Self

from common.domain.errors import DtsError, Unready
from stage5_ops.base.cluster import PrivateAddress, store_url
from stage5_ops.base.data_directory import DataDirectory
from stage5_ops.base.valkey import Valkey, has_files
from stage5_ops.hosting.server.member.configuration import DOWN_AFTER_MS, Configuration
from stage5_ops.hosting.server.member.node_store import Nodes, ValkeyState, View

log = logging.getLogger("dts.store")

INTERVAL = 0.5
"""Seconds between two checks. Several must fit into the time after which the Sentinels replace a primary."""
HAND_OVER_WITHIN = 7.0
ELIGIBLE_FOR = 10 * DOWN_AFTER_MS / 1000
"""While the primary answers, the Sentinels promote no replica that lost its link more seconds ago."""
REPLICAS_FOR_FAILOVER = 2
"""After a failover, the new primary needs a replica, too."""


class Member:
    """For the supervisor's thread, under the directory's lock. The end of the `with` block stops both processes."""

    def __init__(self, directory: DataDirectory, valkey: Valkey, lock: int) -> None:
        """Raises BadSetting and OSError."""
        self._directory, self._valkey, self._state = directory, valkey, directory.state()
        self._address, password = PrivateAddress.parse(self._state.private_address), directory.store_password()
        # With only its own Sentinel, the URL stays valid when members change, and no client waits for a dead one.
        self.url = store_url([str(self._address)], password, directory.valkey)
        self._nodes, self._sentinel = Nodes(password), Valkey(directory.sentinel, lock)
        self._files = Configuration(directory.valkey, directory.sentinel, self._address, password)
        self._primary_in: int | None = None
        """The epoch in which its Valkey was known to be the primary, as long as it has that role."""
        self.due = 0.0
        self._logged = ""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        with self._sentinel:
            self._hand_over()
            self._sentinel.log_output(logging.INFO)
        self._nodes.close()

    def prepare_valkey(self) -> bool:
        """Configure the next start of Valkey. Returns False if that has to wait. Raises BadSetting and OSError."""
        if not self._sentinel.process:
            return False
        self._address.listen().close()
        if self._state.sole_primary:
            views = [View(0, self._address)]
        else:
            views = self._views([self._address, *self._peers])
        if obstacle := self._obstacle(views):
            self._warn(f"the store waits: {obstacle}")
            return False
        epoch, primary, _ = max(views)
        self._primary_in, self._logged = epoch if primary == self._address else None, ""
        self._valkey.arguments = self._files.valkey(primary, sole=self._state.sole_primary)
        role = "the primary" if primary == self._address else f"a replica of {primary}"
        log.info("the store starts at %s as %s", self._address, role)
        return True

    def step(self) -> None:
        """Check both processes, if that is due. Each member that does not answer blocks it for half a second."""
        if time.monotonic() < self.due:
            return
        try:
            self._keep_sentinel()
            # In this order, a view never shows a promotion that the state lacks.
            if (view := self._nodes.view(self._address)) and (own := self._nodes.valkey(self._address)):
                if own.is_primary:
                    self._check_primary(own, view)
                else:
                    self._check_replica(own, view)
                if own.is_primary or own.linked:
                    self._learn_peers()
        except (DtsError, OSError) as error:
            self._warn(f"this server can't take part in its cluster: {error}")
        self.due = time.monotonic() + INTERVAL

    def finds_primary(self) -> bool:
        """Return whether its own Valkey runs, and the primary answers."""
        if not (self._valkey.process and (view := self._nodes.view(self._address))):
            return False
        state = self._nodes.valkey(view.primary)
        if not state and view.primary != self._address:
            self._warn(f"waiting for the primary at {view.primary}, or for a failover, which needs all other servers")
        return bool(state and state.is_primary)

    def _obstacle(self, views: list[View]) -> str:
        """Return why Valkey must not start with the role in the newest of these views; '' if it may."""
        if not views:
            return "no Sentinel answers"
        if max(views).primary != self._address or not self._peers:
            return ""
        if not has_files(self._directory.valkey):
            return (
                "it was the primary, but has no data, so another server must take over first. "
                "If none does, see `dts docs server#back-to-one-server`"
            )
        if self._state.sole_primary:
            return ""
        if 2 * len(views) <= len(self._peers) + 1:
            return "it was the primary, and too few servers answer to confirm that it still is. Start the others"
        peers, failing_over = self._peer_states().values(), any(view.failing_over for view in views)
        replaced = any(peer.is_primary or peer.progress[0] > max(views).epoch for peer in peers)
        if replaced or (failing_over and any(peer.promotable for peer in peers)):
            return "another server is taking over as the primary"
        return ""

    def _keep_sentinel(self) -> None:
        self._sentinel.log_output(logging.INFO)
        if self._sentinel.process and self._sentinel.process.poll() is None:
            return
        view = self._files.saved_view()
        if view is None:
            alone = self._state.sole_primary
            view = View(0, self._address) if alone else max(self._views(self._peers), default=None)
        if view is None:
            sentinels = ", ".join(str(peer.sentinel) for peer in self._peers)
            raise Unready(f"no other server answers at {sentinels}. Start them, and check the firewall")
        self._address.sentinel.listen().close()
        self._sentinel.arguments = self._files.sentinel(view, self._peers)
        self._sentinel.start()

    def _check_primary(self, own: ValkeyState, view: View) -> None:
        if self._primary_in is None:
            self._nodes.allow_copying(self._address, None)
        if view.primary != self._address:
            # Without a newer epoch, it has just been promoted, and its own Sentinel does not know that yet.
            if self._primary_in is not None and view.epoch > self._primary_in:
                self._nodes.demote(self._address, view.primary)
            return
        if self._primary_in is None:
            # For the time when it is a replica again.
            self._nodes.set_promotable(self._address, False)
        self._primary_in = view.epoch
        if len(self._peers) >= REPLICAS_FOR_FAILOVER:
            self._allow_failover(own)
            if own.needs_replica and not own.replicas:
                self._give_way(own)
        elif own.needs_replica:
            self._work_alone(own)

    def _give_way(self, own: ValkeyState) -> None:
        """Ask for another failover if too few members can copy this primary, because they are ahead of it."""
        states = self._peer_states().values()
        ahead = [peer for peer in states if peer.progress > own.progress and not peer.linked]
        stuck = len(states) - len(ahead) < len(self._peers) - 1 and any(peer.promotable for peer in ahead)
        if stuck and not any(view.failing_over for view in self._views(self._peers)):
            self._warn("another server has changes that this primary lacks, so it is asked to take over")
            self._nodes.fail_over(self._address)

    def _allow_failover(self, own: ValkeyState) -> None:
        """First all changes wait for a replica. Then the key is written that lets a replica be promoted."""
        if not own.needs_replica:
            if sum(peer.linked for peer in self._peer_states().values()) >= REPLICAS_FOR_FAILOVER:
                self._update(sole_primary=False)
                self._nodes.set_needs_replica(self._address, True)
                log.info("the store has two replicas; from now on a change is confirmed when one of them has it")
        elif not own.protected:
            self._nodes.set_protected(self._address, True)

    def _work_alone(self, own: ValkeyState) -> None:
        """Undo `_allow_failover` in the reverse order."""
        if own.protected and self._peers:
            self._nodes.set_protected(self._address, False)
            return
        states = self._peer_states().values()
        if sum(peer.linked and not (peer.protected or peer.promotable) for peer in states) == len(self._peers):
            self._update(sole_primary=True)
            self._nodes.set_needs_replica(self._address, False)
            self._nodes.set_protected(self._address, False)
            log.warning("fewer than three servers are left, so no other one takes over if this one fails")

    def _check_replica(self, own: ValkeyState, view: View) -> None:
        self._primary_in = None
        named = own.protected and view.primary == self._address
        if named and max([view, *self._views(self._peers)]).primary == self._address:
            # It was promoted just before a power cut, and has started with its earlier role. This starts it again.
            self._valkey.stop()
            return
        primary = self._nodes.valkey(view.primary)
        if not own.linked:
            self._nodes.allow_copying(self._address, view.primary if self._may_copy(own, view, primary) else None)
        promotable = own.protected and self._has_all_changes(own, view, primary)
        if promotable != own.promotable:
            self._nodes.set_promotable(self._address, promotable)
        if promotable and primary and primary.is_primary and own.unlinked_for > ELIGIBLE_FOR:
            # It must replace that primary, and is eligible again after a new start.
            self._valkey.stop()

    def _may_copy(self, own: ValkeyState, view: View, primary: ValkeyState | None) -> bool:
        """A new primary changes nothing without a replica, and gets none until it is known to have all changes."""
        if not (primary and primary.is_primary and own.follows == view.primary):
            return False
        if own.protected and primary.needs_replica and own.progress > primary.progress:
            return False
        if not primary.needs_replica or primary.progress[0] >= view.epoch:
            return True
        # A member that follows the new primary confirms nothing more for the old one.
        others = [self._nodes.valkey(peer) for peer in self._peers if peer != view.primary]
        agree = [bool(peer and peer.follows == view.primary and peer.progress <= primary.progress) for peer in others]
        return agree.count(False) <= 1

    def _has_all_changes(self, own: ValkeyState, view: View, primary: ValkeyState | None) -> bool:
        """Two members have each confirmed change. So if at most one is away, the most advanced one has them all."""
        if primary and primary.is_primary and own.progress <= primary.progress:
            return own.linked
        states = [primary if peer == view.primary else self._nodes.valkey(peer) for peer in self._peers]
        return states.count(None) <= 1 and all(peer.progress <= own.progress for peer in states if peer)

    def _learn_peers(self) -> None:
        servers = self._nodes.servers(self._address, self._directory.state().namespace)
        members = {server.private_address for server in servers}
        if str(self._address) in members and (peers := sorted(members - {str(self._address)})) != self._state.peers:
            self._update(peers=peers)
            # A running Sentinel never forgets a member, and needs up to ten seconds to find a new one.
            self._sentinel.stop()
            self._keep_sentinel()

    def _hand_over(self) -> None:
        """Stop Valkey before the failover, so that it can't confirm a change that the new primary lacks."""
        own = self._nodes.valkey(self._address)
        self._valkey.stop()
        if not (own and own.is_primary and own.protected):
            return
        states = self._peer_states()
        if len(states) < len(self._peers) or len({peer.progress for peer in states.values()}) != 1:
            return
        until, begun = time.monotonic() + HAND_OVER_WITHIN, False
        while time.monotonic() < until and (view := self._nodes.view(self._address)):
            if view.primary != self._address and not view.failing_over:
                log.info("%s is the primary now", view.primary)
                return
            begun = begun or self._nodes.fail_over(self._address)
            threading.Event().wait(0.1)

    @property
    def _peers(self) -> list[PrivateAddress]:
        return [PrivateAddress.parse(peer) for peer in self._state.peers if peer != self._state.private_address]

    def _views(self, members: list[PrivateAddress]) -> list[View]:
        return [view for member in members if (view := self._nodes.view(member))]

    def _peer_states(self) -> Mapping[PrivateAddress, ValkeyState]:
        return {peer: state for peer in self._peers if (state := self._nodes.valkey(peer))}

    def _update(self, **changes: object) -> None:
        self._directory.update(**changes)
        self._state = self._directory.state()

    def _warn(self, text: str) -> None:
        if text != self._logged:
            log.warning("%s", text)
        self._logged = text
