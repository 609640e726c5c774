"""Member: runs a server's Sentinel, and gives its Valkey the right role and settings.

The Sentinels elect the primary. A member only keeps its own Valkey from being chosen, or from starting as the primary,
while it may lack a confirmed change, and from copying a primary that may lack one.
This file reads the states and acts; decisions.py has the rules.
"""

import logging
import threading
import time
from math import inf
from typing import Self

from common.domain.errors import DtsError, Unready
from stage5_ops.base.cluster import PrivateAddress, store_url
from stage5_ops.base.data_directory import DataDirectory
from stage5_ops.base.valkey import Valkey, has_files
from stage5_ops.hosting.server.member import decisions
from stage5_ops.hosting.server.member.configuration import Configuration
from stage5_ops.hosting.server.member.decisions import Cluster, Protection
from stage5_ops.hosting.server.member.membership import Forgotten
from stage5_ops.hosting.server.member.node_store import Nodes, ValkeyState, View

log = logging.getLogger("dts.store")

INTERVAL = 0.5
"""Seconds between two checks. Several must fit into the time after which the Sentinels replace a primary."""
HAND_OVER_WITHIN = 7.0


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
        has_data, sole = has_files(self._directory.valkey), self._state.sole_primary
        if obstacle := decisions.start_obstacle(views, self._cluster, has_data=has_data, sole_primary=sole):
            self._warn(f"the store can't start yet: {obstacle}")
            return False
        epoch, primary, *_ = max(views)
        self._primary_in, self._logged = epoch if primary == self._address else None, ""
        self._valkey.arguments = self._files.valkey(primary, sole=sole)
        role = "the primary" if primary == self._address else f"a replica of {primary}"
        log.info("the store starts at %s as %s", self._address, role)
        return True

    def step(self) -> None:
        """Check both processes, if that is due. Each member that does not answer blocks it for half a second.

        Raises Forgotten once, and checks nothing after that.
        """
        if time.monotonic() < self.due:
            return
        try:
            self._keep_sentinel()
            # In this order, a view never shows a promotion that the state lacks.
            view = self._nodes.view(self._address)
            if view and view.blind:
                log.warning("the clock has stepped back, so the Sentinel starts again; it would notice no failure")
                self._restart_sentinel()
            elif view and (own := self._nodes.valkey(self._address)):
                if own.is_primary:
                    self._check_primary(own, view)
                else:
                    self._check_replica(own, view)
                if own.is_primary or own.linked:
                    self._learn_peers()
        except Forgotten:
            self.due = inf
            raise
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

    def _keep_sentinel(self) -> None:
        self._sentinel.log_output(logging.INFO)
        if self._sentinel.process and self._sentinel.process.poll() is None:
            return
        if not self._valkey.process:
            self._check_membership(self._peers)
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

    def _restart_sentinel(self) -> None:
        self._sentinel.stop()
        self._keep_sentinel()

    def _check_membership(self, members: list[PrivateAddress]) -> None:
        state = self._directory.state()
        if any(self._nodes.has_forgotten(member, state.namespace, state.id) for member in members):
            raise Forgotten(self._directory)

    def _check_primary(self, own: ValkeyState, view: View) -> None:
        if self._primary_in is None:
            self._nodes.allow_copying(self._address, None)
        if view.primary != self._address:
            if decisions.was_replaced(view, self._primary_in):
                self._nodes.demote(self._address, view.primary)
            return
        if self._primary_in is None:
            # For the time when it is a replica again.
            self._nodes.set_promotable(self._address, False)
        self._primary_in = view.epoch
        if step := decisions.protection_step(own, self._cluster):
            self._change_protection(step)
        if decisions.must_give_way(own, self._cluster):
            self._warn("another server has changes that this primary lacks, so it is asked to take over")
            self._nodes.fail_over(self._address)

    def _change_protection(self, step: Protection) -> None:
        match step:
            case Protection.REQUIRE_REPLICA:
                self._update(sole_primary=False)
                self._nodes.set_needs_replica(self._address, True)
                log.info("the store has two replicas; from now on a change is confirmed when one of them has it")
            case Protection.PROTECT:
                self._nodes.set_protected(self._address, True)
            case Protection.UNPROTECT:
                self._nodes.set_protected(self._address, False)
            case Protection.WORK_ALONE:
                self._update(sole_primary=True)
                self._nodes.set_needs_replica(self._address, False)
                self._nodes.set_protected(self._address, False)
                log.warning("fewer than three servers are left, so no other one takes over if this one fails")

    def _check_replica(self, own: ValkeyState, view: View) -> None:
        self._primary_in = None
        if decisions.missed_promotion(own, view, self._cluster):
            # The supervisor starts it again, as the primary.
            self._valkey.stop()
            return
        primary = self._nodes.valkey(view.primary)
        if primary:
            self._check_membership([view.primary])
        if not own.linked:
            allowed = decisions.may_copy(own, view, primary, self._cluster)
            self._nodes.allow_copying(self._address, view.primary if allowed else None)
        promotable = decisions.may_be_promoted(own, view, primary, self._cluster)
        if promotable != own.promotable:
            self._nodes.set_promotable(self._address, promotable)
        if promotable and decisions.unlinked_too_long(own, primary):
            # It must replace that primary, and is eligible again after a new start.
            self._valkey.stop()

    def _learn_peers(self) -> None:
        servers = self._nodes.servers(self._address, self._directory.state().namespace)
        members = {server.private_address for server in servers}
        if str(self._address) in members and (peers := sorted(members - {str(self._address)})) != self._state.peers:
            self._update(peers=peers)
            # A running Sentinel never forgets a member, and needs up to ten seconds to find a new one.
            self._restart_sentinel()
        elif self._nodes.missed_sentinels(self._address) - {peer.sentinel for peer in self._peers}:
            # A former member has run for a moment. As a voter, it would raise the majority that a failover needs.
            self._restart_sentinel()

    def _hand_over(self) -> None:
        """Stop Valkey before the failover, so that it can't confirm a change that the new primary lacks."""
        own = self._nodes.valkey(self._address)
        self._valkey.stop()
        if not decisions.may_hand_over(own, self._cluster):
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

    @property
    def _cluster(self) -> Cluster:
        return Cluster(self._address, self._peers, self._nodes.valkey, self._nodes.view)

    def _views(self, members: list[PrivateAddress]) -> list[View]:
        return [view for member in members if (view := self._nodes.view(member))]

    def _update(self, **changes: object) -> None:
        self._directory.update(**changes)
        self._state = self._directory.state()

    def _warn(self, text: str) -> None:
        if text != self._logged:
            log.warning("%s", text)
        self._logged = text
