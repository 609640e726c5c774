"""ForeignEpoch: tells the operator what to do if the store would refuse all leaders of this registry. Internal."""

from contextlib import suppress

from common.domain.errors import BadSetting, Unavailable
from common.domain.term import Term
from common.process.service import Service
from common.store.tasks import TaskStore


class ForeignEpoch(Service):
    """Runs instead of a leader's services, until the stored epoch is deleted.

    An epoch is the number of a leader's term, and ZooKeeper and Redis count terms separately. So after a change of
    the registry, the store may have an epoch that the terms of this registry don't reach.

    It does not delete the epoch itself, because a scheduler of the other registry may still lead.
    """

    name = "scheduler"

    def __init__(self, store: TaskStore, term: Term) -> None:
        self._store = store
        self._term = term

    def found(self) -> bool:
        """Return whether the store refuses this term. If Redis is unreachable, a later term checks again."""
        with suppress(Unavailable):
            return self._store.epoch_conflict(self._term.epoch) is not None
        return False

    def step(self) -> float:
        conflict = self._store.epoch_conflict(self._term.epoch)
        if conflict and not self._term.lost.is_set():
            raise BadSetting("; ".join(conflict))
        # This term has none of a leader's services, so end it. The next term starts them.
        self._term.end("the stored epoch has changed")
        return 1.0
