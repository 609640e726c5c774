"""BasicStore: the store of stage 1."""

from common.features.audit.retention import AuditRetention
from common.features.notifications.receivers import DeadReceiverCheck
from common.features.upgrades.store import Features
from common.store.core import CoreStore


class BasicStore(CoreStore, AuditRetention, Features):
    """A CoreStore that also trims the audit log, and refuses the features that a process lacks."""

    dead_receivers: DeadReceiverCheck | None = None
    """Task-managers of stage 5 set it, because only they know where notifications can be sent."""

    def extended[Store: BasicStore](self, wanted: type[Store]) -> Store:
        """Return this store if it is of the wanted class; otherwise one that is, with the same client and limits."""
        if isinstance(self, wanted):
            return self
        return wanted(self._redis, self.keys, self._limits, self._jitter, self._observer)
