"""MigrationLock: lets one process at a time migrate a store."""

import secrets
import threading
from contextlib import suppress
from typing import Self

from common.domain.errors import Unavailable, Unready
from common.domain.status import Answer
from common.features.upgrades.formats import FORMAT
from common.features.upgrades.versions import NUMBERED_FORMAT
from common.redis_client.connect import redis_errors
from common.store.base import milliseconds
from common.store.scripts import Scripts
from common.store.tasks import TaskStore

LOCK_SECONDS = 6.0
"""For how long the lock outlasts a process that was killed."""


class MigrationLock:
    """A `with` block has the lock, and a thread renews it meanwhile.

    Entering and all methods raise Unready if another process has the lock, and Unavailable.
    """

    def __init__(self, store: TaskStore) -> None:
        self._redis = store.redis
        self._keys = store.keys
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")
        self._token = secrets.token_hex(8)
        self._released = threading.Event()
        self._renewals = threading.Thread(target=self._keep_renewing, name="migration-lock", daemon=True)

    def __enter__(self) -> Self:
        self._call("take")
        self._renewals.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._released.set()
        self._renewals.join()
        with suppress(Unavailable):
            self._call("release")

    def renew(self) -> None:
        """Keep the lock. A lock that has expired is lost, because another process may have migrated meanwhile."""
        self._call("renew")

    def was_interrupted(self) -> bool:
        """Return whether a process has begun to migrate the store, and has not reached its goal."""
        with redis_errors():
            return bool(self._redis.hexists(self._keys.format, "goal"))

    def record_format(self, number: int) -> None:
        """Store the format's number, and FORMAT as the goal until it is reached."""
        self._call("renew", number, FORMAT, NUMBERED_FORMAT)

    def _keep_renewing(self) -> None:
        while not self._released.wait(LOCK_SECONDS / 4):
            # The migration notices a lost lock with its next call.
            with suppress(Unavailable):
                self.renew()

    def _call(self, action: str, *format_args: int | str) -> None:
        keys = [self._keys.migration_lock, self._keys.format, self._keys.used_features]
        args = [action, self._token, milliseconds(LOCK_SECONDS), *format_args]
        if self._scripts.call("migration_lock", "", keys, args) != Answer.OK:
            raise Unready("another process is migrating the store, or was killed while it did")
