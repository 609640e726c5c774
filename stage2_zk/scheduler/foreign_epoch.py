"""EpochConflictResolver: repairs or reports a store that would refuse every leader.

Each election gives the leader an epoch, a number that is larger than all before. The store (Redis) refuses writes with
a smaller epoch than the largest it has seen. If Redis has seen epoch 57, and ZooKeeper loses its data and counts from 1
again, no leader can write. The repair makes ZooKeeper continue after 57.
"""

import logging
from contextlib import suppress
from typing import TYPE_CHECKING

from common.domain.errors import BadSetting, Unavailable
from common.domain.term import Term
from common.features.queries.epochs import EpochConflict
from common.process.service import Service
from common.store.tasks import TaskStore
from stage2_zk.scheduler.scheduler import SCHEDULER_ELECTION

if TYPE_CHECKING:
    from common.registries.zookeeper.registry import ZooKeeperRegistry

log = logging.getLogger("dts.scheduler")


class EpochConflictResolver(Service):
    """Runs instead of a leader's services, while the store has a larger epoch than the leader.

    An epoch is the number of a leader's term. After a change of the registry, or after ZooKeeper has lost its data,
    the store may have an epoch that new terms don't reach.

    It never lowers the stored epoch, because that would let an old leader write again.
    """

    name = "scheduler"

    def __init__(self, store: TaskStore, term: Term, zookeeper: ZooKeeperRegistry | None = None) -> None:
        """Set up the handling of a store that refuses this leader, because it has seen a larger epoch (term number).

        With `zookeeper`, which numbers the terms, the numbering can be raised past the stored epoch. Without it, the
        conflict is only reported.
        """
        self._store = store
        self._term = term
        self._zookeeper = zookeeper

    def has_conflict(self) -> bool:
        """Return whether the store has a larger epoch than this term, and so refuses the leader's writes.

        Returns False if Redis is unreachable; a later term checks again.
        """
        with suppress(Unavailable):
            return self._store.epoch_conflict(self._term.epoch) is not None
        return False

    def step(self) -> float:
        """Try to resolve a conflict with the store's larger epoch (term number), and then end this term."""
        conflict = self._store.epoch_conflict(self._term.epoch)
        if conflict and not self._term.lost.is_set():
            self._resolve(conflict)
        # This term has none of a leader's services, so end it. The next term starts them.
        self._term.end("the epoch has changed")
        return 1.0

    def _resolve(self, conflict: EpochConflict) -> None:
        """Make ZooKeeper's next epoch larger than the stored one. Raises BadSetting, with advice, if that is unsafe."""
        zookeeper = self._zookeeper
        advice = conflict.advice(in_zookeeper=zookeeper is not None)
        problem = f"{conflict.cause}; {advice}"
        # Only a person can repair it if the election is not in ZooKeeper, or the stored epoch is from one in Redis.
        if not zookeeper or not conflict.zookeeper_can_continue:
            raise BadSetting(problem)
        # Refuse while schedulers of another registry use this store. The two leaders would keep raising their epochs
        # above each other's.
        running_schedulers = self._store.running_schedulers()
        foreign_schedulers = running_schedulers.difference(zookeeper.members("live-schedulers"))
        if foreign_schedulers:
            names = ", ".join(sorted(foreign_schedulers))
            raise BadSetting(f"{problem}. Not in this ZooKeeper: {names}")
        zookeeper.raise_epochs(SCHEDULER_ELECTION, conflict.stored)
        log.warning("ZooKeeper is new or has lost data; its epochs now continue after %d", conflict.stored)
