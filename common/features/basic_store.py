"""BasicStore: the store of stage 1."""

from collections.abc import Callable, Iterable
from typing import TypeVar

from common.domain.errors import Rejected
from common.features.audit.retention import AuditRetention
from common.features.upgrades.store import Features
from common.store.core import CoreStore

Store = TypeVar("Store", bound="BasicStore")


class BasicStore(CoreStore, AuditRetention, Features):
    """A CoreStore that also trims the audit log, and refuses the features that a process lacks."""

    refuse_receivers: Callable[[Iterable[str], type[Rejected]], None] | None = None
    """A function that raises the error if no notification can reach one of the URLs. Stage 5's task-managers set it."""

    def extended(self, wanted: type[Store]) -> Store:
        """Return this store if it is of the wanted class; otherwise one that is, with the same client and limits."""
        if isinstance(self, wanted):
            return self
        return wanted(self._redis, self.keys, self._limits, self._jitter, self._observer)
