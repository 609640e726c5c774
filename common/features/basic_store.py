"""BasicStore: the store of stage 1. Internal."""

from typing import Self

from common.features.audit.retention import AuditRetention
from common.features.upgrades.store import Features
from common.store.core import CoreStore


class BasicStore(CoreStore, AuditRetention, Features):
    """A CoreStore that also trims the audit log, and refuses the features that a process lacks."""

    @classmethod
    def extending(cls, store: "BasicStore") -> Self:
        """Return `store` if it is of this class; otherwise one that is, with the same client and limits."""
        if isinstance(store, cls):
            return store
        return cls(store.redis, store.keys, store._limits, store._jitter, store._observer)  # noqa: SLF001
