"""Internal. How operations and services reach the archive: through the store that they are given."""

import random
from collections.abc import Callable
from typing import TYPE_CHECKING

from redis import Redis

from common.store.keys import Keys
from common.store.tasks import TaskStore
from common.store.writing import Limits, ScriptObserver

if TYPE_CHECKING:
    # Task-apis import this module, and must not load SQLAlchemy.
    from stage5_ops.history.archive.opening import Archive


class StoreWithArchive(TaskStore):
    """The base of the classes that extend TaskStore with the archive. Thread-safe."""

    def __init__(
        self,
        redis: Redis,
        keys: Keys | None = None,
        limits: Limits | None = None,
        jitter: Callable[[], float] = random.random,
        witness: ScriptObserver | None = None,
        *,
        archive: "Archive",
    ) -> None:
        super().__init__(redis, keys, limits, jitter, witness)
        self.archive = archive


def archive_of(store: TaskStore) -> "Archive | None":
    """Return the archive that belongs to this store, or None if this process has none."""
    return store.archive if isinstance(store, StoreWithArchive) else None
